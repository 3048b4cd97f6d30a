package input

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"go.yaml.in/yaml/v3"
)

var (
	// quotedOrComment matches quoted strings and comments, where any printable character is allowed.
	quotedOrComment = regexp.MustCompile(`"(?:[^"\\]|\\.)*"|'[^']*'|(?:^|[ \t])#.*`)
	// strayBlank matches a special space or an invisible character in a name, or at either end of a value.
	strayBlank            = regexp.MustCompile(`^[\w .-]*(?::[ \[]*)?(` + blankClass + `)|(` + blankClass + `)[ \]]*$|\[.*, *(` + blankClass + `)`)
	curlyQuoted           = regexp.MustCompile(`(?:^|: |- |\[|, ) *[“”„‘’][^“”‘’]*[“”‘’] *(?:$|[:,\]])`)
	missingSpaceAfterName = regexp.MustCompile(`^(?:export )?[\w-]+(?: *=|:\S|：)`)
)

const blankClass = `[\x{a0}\x{ad}\x{2000}-\x{200f}\x{202a}-\x{202f}\x{2060}\x{3000}\x{feff}]`

// encodingProblem describes an invalid UTF-8 byte or a control character in line, or returns "".
func encodingProblem(line string) string {
	column := 0
	for i, c := range line {
		column++
		switch _, size := utf8.DecodeRuneInString(line[i:]); {
		case c == utf8.RuneError && size == 1:
			return fmt.Sprintf("the byte in column %d is not UTF-8: save the file as UTF-8, or delete the byte", column)
		case unicode.IsControl(c) && c != '\t' && c != '\u0085':
			return fmt.Sprintf("column %d holds the control character %U: delete it", column, c)
		}
	}
	return ""
}

func isFence(line string) bool {
	line = strings.TrimSpace(line)
	return strings.HasPrefix(line, "```") || strings.HasPrefix(line, "~~~")
}

// pasteProblem describes an artifact that a word processor or a web page left in line, or returns "".
func pasteProblem(line string) string {
	if isFence(line) {
		return "this line is a Markdown code fence: delete it"
	}
	bare := quotedOrComment.ReplaceAllString(line, "")
	if found := strayBlank.FindStringSubmatch(bare); found != nil {
		c, _ := utf8.DecodeRuneInString(strings.Join(found[1:], ""))
		column := utf8.RuneCountInString(line[:strings.IndexRune(line, c)]) + 1
		if unicode.IsSpace(c) {
			return fmt.Sprintf("column %d holds a no-break space or its like (%U): replace it with a plain space", column, c)
		}
		return fmt.Sprintf("column %d holds an invisible character (%U): delete it", column, c)
	}
	if curlyQuoted.MatchString(bare) {
		return `typographic quotes would become part of the value: replace them with "`
	}
	return ""
}

var yamlLine = regexp.MustCompile(`line (\d+)`)

// firstInvalidLine returns the number of the first line after the file's longest valid prefix. The parser's own line
// number is often off by one or missing, so it is used only for files that are too large to parse repeatedly.
func firstInvalidLine(lines []string, err error) int {
	if at := yamlLine.FindStringSubmatch(err.Error()); len(lines) > 500 {
		n := 1
		if at != nil {
			n, _ = strconv.Atoi(at[1])
		}
		return min(max(n, 1), len(lines))
	}
	for n := len(lines) - 1; n > 0; n-- {
		documents, err := parseDocuments(strings.Join(lines[:n], "\n"))
		if err == nil && !slices.ContainsFunc(documents, func(top *yaml.Node) bool { return top.Kind != yaml.MappingNode && !isNull(top) }) {
			return n + 1
		}
	}
	return 1
}

func syntaxAdvice(line string, err error) string {
	switch {
	case strings.HasPrefix(strings.TrimSpace(line), "//"):
		return "a comment begins with #, not //"
	case strings.HasPrefix(strings.TrimLeft(line, " "), "\t"):
		return "indent with spaces, not tabs"
	case missingSpaceAfterName.MatchString(line):
		return "write `name: value`, with a colon and a space"
	case strings.Contains(err.Error(), "escape") || strings.Contains(err.Error(), "hexdecimal"):
		return "put a value with backslashes in single quotes"
	case strings.Count(line, `"`)%2 == 1 || strings.Count(line, "'")%2 == 1 || strings.Count(line, "[") > strings.Count(line, "]"):
		return "close the quote or bracket"
	case strings.HasPrefix(line, " "):
		return "check the indentation, and put a value with special characters in single quotes"
	}
	return "write `name: value`, and put a value with special characters in single quotes"
}
