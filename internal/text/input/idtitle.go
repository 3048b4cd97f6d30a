package input

import (
	"regexp"
	"slices"
	"strings"

	"github.com/google/uuid"
)

// separatorLine matches the first line by which a CSV file tells Excel its delimiter.
var separatorLine = regexp.MustCompile(`^\s*"?(?i:sep)=([[:punct:]\t])"?[,;\t ]*(?:\n|$)`)

// maxTitleLines bounds the search for a table's header.
const maxTitleLines = 20

// withoutPreamble blanks the lines that a spreadsheet has above its header, so that line numbers stay right. comma is
// the delimiter that the file declares, or 0.
func withoutPreamble(text, column string) (table string, comma rune) {
	if found := separatorLine.FindStringSubmatch(text); found != nil {
		text = strings.Repeat("\n", strings.Count(found[0], "\n")) + text[len(found[0]):]
		comma = rune(found[1][0])
	}
	lines := strings.SplitAfterN(text, "\n", maxTitleLines+1)
	header := headerLine(lines[:min(len(lines), maxTitleLines)], column, comma)
	return strings.Repeat("\n", header) + strings.Join(lines[header:], ""), comma
}

// headerLine returns the index of the line that names column, or else of the first that names any id, or else 0. It
// looks no further than the first id, so that no id is dropped as a title.
func headerLine(lines []string, column string, comma rune) int {
	other := -1
	for i, line := range lines {
		rows, _ := parseTable(line, comma) // a line that is not CSV is no header
		if len(rows) == 0 {
			continue
		}
		cells := rows[0].cells
		if slices.ContainsFunc(cells, func(cell string) bool { return uuid.Validate(cell) == nil }) || countFilled(cells) == 1 && slices.ContainsFunc(cells, isID) {
			break
		}
		if slices.ContainsFunc(cells, func(name string) bool { return strings.EqualFold(name, column) }) {
			return i
		}
		if other < 0 && slices.ContainsFunc(cells, idColumn.MatchString) {
			other = i
		}
	}
	return max(other, 0)
}
