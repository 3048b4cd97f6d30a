package input

import (
	"regexp"
	"slices"
	"strings"

	"github.com/google/uuid"
)

// separatorLine matches the first line by which a CSV file tells Excel its delimiter.
var separatorLine = regexp.MustCompile(`^\s*"?(?i:sep)=([[:punct:]\t])"?[,;\t ]*$`)

// maxTitleLines bounds the search for a table's header.
const maxTitleLines = 20

// blankPreamble blanks the lines that a spreadsheet has above its header, so that line numbers stay right. It returns
// the delimiter that the file declares, or 0.
func blankPreamble(lines []string, column string) (comma rune) {
	first := max(slices.IndexFunc(lines, func(line string) bool { return strings.TrimSpace(line) != "" }), 0)
	if found := separatorLine.FindStringSubmatch(lines[first]); found != nil {
		lines[first] = ""
		comma = rune(found[1][0])
	}
	clear(lines[:headerLine(lines[:min(len(lines), maxTitleLines)], column, comma)])
	return comma
}

// headerLine returns the index of the line that names column, or else of the first that names any id, or else 0. It
// looks no further than the first id, so that no id is dropped as a title.
func headerLine(lines []string, column string, comma rune) int {
	other := -1
	for i := range lines {
		rows, _ := parseTable(lines[i:i+1], comma) // a line that is not CSV is no header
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
