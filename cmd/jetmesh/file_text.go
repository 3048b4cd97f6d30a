package main

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"regexp"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"go.yaml.in/yaml/v3"
	encoding "golang.org/x/text/encoding/unicode"
)

// readYAML returns the text of a YAML file whose syntax is valid. Its errors name the line and the remedy for the damage
// that editors and copying from web pages do. They never quote the file, which may hold passwords.
func readYAML(path string) (string, error) {
	data, err := readBounded(path)
	if err != nil {
		return "", fmt.Errorf("read the file of settings: %w", err)
	}
	text, wide := decodeText(data)
	if wide != "" {
		return "", fmt.Errorf("%s:1: the file is encoded as %s: save it as UTF-8", path, wide)
	}
	lines := strings.Split(text, "\n")
	var errs []error
	for i, line := range lines {
		if problem := lineProblem(line); problem != "" && len(errs) < 10 {
			errs = append(errs, fmt.Errorf("%s:%d: %s", path, i+1, problem))
		}
	}
	if len(errs) > 0 {
		return "", errors.Join(errs...)
	}
	if err := parseYAML(text); err != nil {
		n := brokenLine(lines, err)
		return "", fmt.Errorf("%s:%d: is not valid YAML: %s", path, n, syntaxAdvice(lines[n-1], err))
	}
	return text, nil
}

// decodeText reads UTF-8, and UTF-16 with a byte order mark, as YAML prescribes. It names other wide encodings.
func decodeText(data []byte) (text, unsupported string) {
	start := data[:min(len(data), 8)]
	switch {
	case bytes.Contains(start, []byte{0, 0, 0}):
		return "", "UTF-32"
	case bytes.HasPrefix(start, []byte{0xff, 0xfe}), bytes.HasPrefix(start, []byte{0xfe, 0xff}):
		decoded, err := encoding.UTF16(encoding.LittleEndian, encoding.ExpectBOM).NewDecoder().Bytes(data)
		if err != nil || bytes.ContainsRune(decoded, utf8.RuneError) {
			return "", "UTF-16, but damaged"
		}
		data = decoded
	case bytes.Count(start, []byte{0}) > 1:
		return "", "UTF-16 without a byte order mark"
	}
	return strings.NewReplacer("\r\n", "\n", "\r", "\n").Replace(strings.TrimPrefix(string(data), "\ufeff")), ""
}

var (
	// quotedOrComment is where every printable character is taken as meant.
	quotedOrComment = regexp.MustCompile(`"(?:[^"\\]|\\.)*"|'[^']*'|(?:^|[ \t])#.*`)
	// strayBlank is a special space or an invisible character in a name, or at the edge of a value.
	strayBlank  = regexp.MustCompile(`^[\w .-]*(?::[ \[]*)?(` + blanks + `)|(` + blanks + `)[ \]]*$|\[.*, *(` + blanks + `)`)
	curlyQuoted = regexp.MustCompile(`(?:^|: |- |\[|, ) *[“”„‘’][^“”‘’]*[“”‘’] *(?:$|[:,\]])`)
	noSpace     = regexp.MustCompile(`^(?:export )?[\w-]+(?: *=|:\S|：)`)
)

const blanks = `[\x{a0}\x{ad}\x{2000}-\x{200f}\x{202a}-\x{202f}\x{2060}\x{3000}\x{feff}]`

// lineProblem returns "" for a line without known damage.
func lineProblem(line string) string {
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
	if trimmed := strings.TrimSpace(line); strings.HasPrefix(trimmed, "```") || strings.HasPrefix(trimmed, "~~~") {
		return "this line is a Markdown code fence: delete it"
	}
	bare := quotedOrComment.ReplaceAllString(line, "")
	if found := strayBlank.FindStringSubmatch(bare); found != nil {
		c, _ := utf8.DecodeRuneInString(strings.Join(found[1:], ""))
		column = utf8.RuneCountInString(line[:strings.IndexRune(line, c)]) + 1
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

func parseYAML(text string) error {
	for decoder := yaml.NewDecoder(strings.NewReader(text)); ; {
		if err := decoder.Decode(new(yaml.Node)); errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return err
		}
	}
}

var yamlLine = regexp.MustCompile(`line (\d+)`)

// brokenLine is the line after the longest beginning of the file that is valid. The parser's own number is often
// that of a neighbour, or missing; it serves for files too large to parse again and again.
func brokenLine(lines []string, err error) int {
	if at := yamlLine.FindStringSubmatch(err.Error()); len(lines) > 500 {
		n := 1
		if at != nil {
			n, _ = strconv.Atoi(at[1])
		}
		return min(max(n, 1), len(lines))
	}
	for n := len(lines) - 1; n > 0; n-- {
		if yaml.Unmarshal([]byte(strings.Join(lines[:n], "\n")), new(map[string]yaml.Node)) == nil {
			return n + 1
		}
	}
	return 1
}

func syntaxAdvice(line string, err error) string {
	switch {
	case strings.HasPrefix(strings.TrimLeft(line, " "), "\t"):
		return "indent with spaces, not tabs"
	case noSpace.MatchString(line):
		return "write `setting: value`, with a colon and a space"
	case strings.Contains(err.Error(), "escape") || strings.Contains(err.Error(), "hexdecimal"):
		return "put a value with backslashes in single quotes"
	case strings.Count(line, `"`)%2 == 1 || strings.Count(line, "'")%2 == 1 || strings.Count(line, "[") > strings.Count(line, "]"):
		return "close the quote or bracket"
	case strings.HasPrefix(line, " "):
		return "check the indentation, and put a value with special characters in single quotes"
	}
	return "write `setting: value`, and put a value with special characters in single quotes"
}
