package input

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"go.yaml.in/yaml/v4"
)

// A remedy answers the parser's messages that contain cause.
type remedy struct {
	cause, advice string
	atStart       bool // the mistake is where the value begins, not where the parser gave up
}

var remedies = []remedy{
	{"escape", "put a value with backslashes in single quotes", false},
	{"hexadecimal", "put a value with backslashes in single quotes", false},
	{"end of stream", "close the quote or bracket", true},
	{"document indicator", "close the quote or bracket", true},
	{"',' or ']'", "close the quote or bracket, and put commas between the values", true},
	{"',' or '}'", "close the quote or bracket, and put commas between the values", false},
	{"node content", "close the quote or bracket, and put a value with special characters in single quotes", false},
	{"expected ':'", "write `name: value`, with a colon and a space", true},
	{"mapping values", "check the indentation and the colon of the line above, and put a value with a colon in single quotes", false},
	{"comment without", "put a space before the #", false},
	{"", "check the indentation, and put a value with special characters in single quotes", false},
}

// explain gives the parser's error a remedy.
func (f YAML) explain(text string, wrong *yaml.LoadError) error {
	if wrong.Stage != yaml.ScannerStage && wrong.Stage != yaml.ParserStage { // the later stages quote values
		return f.errorf(wrong.Mark.Line, "is not valid YAML: write a value that begins with * or ! in single quotes")
	}
	r := remedies[slices.IndexFunc(remedies, func(r remedy) bool { return strings.Contains(wrong.Message, r.cause) })]
	n := wrong.Mark.Line
	if r.atStart {
		n = wrong.ContextMark.Line
	}
	lines := splitLines(strings.TrimRight(text, "\r\n"))
	n = min(max(n, 1), len(lines))
	for i := max(n-2, 0); i < n; i++ { // a damaged name is a valid value, so the parser may fail a line later
		if problem := lineProblem(lines[i]); problem != "" {
			return f.errorf(i+1, "%s", problem)
		}
	}
	if strings.HasPrefix(strings.TrimLeft(lines[n-1], " "), "\t") && (strings.Contains(wrong.Message, "tab") || strings.Contains(wrong.Message, "any token")) {
		r.advice = "indent with spaces, not tabs"
	}
	return f.errorf(n, "is not valid YAML: %s (%s)", r.advice, wrong.Message)
}

// specialBlank matches the special spaces and invisible characters that a word processor or a web page leaves.
const specialBlank = `[\x{a0}\x{ad}\x{2000}-\x{200f}\x{202a}-\x{202f}\x{2060}\x{3000}\x{feff}]`

var (
	assignment       = regexp.MustCompile(`^(?:export )?[\w-]+ *=`)
	blankBeforeValue = regexp.MustCompile(`^[\w .-]*(?::[ \[]*)?` + specialBlank)
	blankInName      = regexp.MustCompile(specialBlank)
	blankBesideValue = regexp.MustCompile(`^` + specialBlank + `|` + specialBlank + `$`)
	curlyQuoted      = regexp.MustCompile(`^[“”„‘’][^“”‘’]*[“”‘’]$|^[“„][^“”‘’]*$`) // in a list, a comma cuts the value short
)

// lineProblem describes an artifact of pasting in a line that is not `name: value`, or returns "".
func lineProblem(line string) string {
	switch {
	case strings.HasPrefix(line, "```"), strings.HasPrefix(line, "~~~"):
		return "this line is a Markdown code fence: delete it"
	case strings.HasPrefix(strings.TrimSpace(line), "//"):
		return "is not valid YAML: a comment begins with #, not //"
	case assignment.MatchString(line):
		return "is not valid YAML: write `name: value`, with a colon and a space"
	}
	return blankProblem(blankBeforeValue, line, 1)
}

// scalarProblem describes an artifact of pasting in a name or a value without quotes, or returns "".
func scalarProblem(n *yaml.Node, isName bool) string {
	switch {
	case n.Kind != yaml.ScalarNode || n.Style != 0:
		return ""
	case curlyQuoted.MatchString(n.Value):
		return `typographic quotes would become part of the value: replace them with "`
	case isName:
		return blankProblem(blankInName, n.Value, n.Column)
	}
	return blankProblem(blankBesideValue, n.Value, n.Column)
}

// blankProblem describes the character with which a match of pattern ends, or returns "". text begins in column.
func blankProblem(pattern *regexp.Regexp, text string, column int) string {
	found := pattern.FindStringIndex(text)
	if found == nil {
		return ""
	}
	c, _ := utf8.DecodeLastRuneInString(text[:found[1]])
	column += utf8.RuneCountInString(text[:found[1]]) - 1
	if unicode.IsSpace(c) {
		return fmt.Sprintf("column %d holds a no-break space or its like (%U): replace it with a plain space", column, c)
	}
	return fmt.Sprintf("column %d holds an invisible character (%U): delete it", column, c)
}
