package input

import (
	"encoding/csv"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"

	"github.com/google/uuid"
)

// ID returns the canonical form of a UUID, which may be in upper case, in quotes or braces, or without hyphens. Any
// other text is returned unchanged.
func ID(text string) string {
	candidate := stripQuotes(text)
	if uuid.Validate(candidate) != nil {
		return text
	}
	return uuid.MustParse(candidate).String()
}

// Lines returns the lines of a text that are not blank, trimmed.
func Lines(text string) []string { return filled(splitLines(text)) }

func filled(all []string) (lines []string) {
	for _, line := range all {
		line = trim(line)
		if line != "" {
			lines = append(lines, line)
		}
	}
	return lines
}

var (
	// psqlDecorationLine matches a line of psql output that holds no data: a rule, the row count, or the query's
	// timing.
	psqlDecorationLine   = regexp.MustCompile(`^(?:[-+|:─┼┌┬┐├┤└┴┘ ]{2,}|\(\d+ \pL+\)|Time: [\d.,]+ ms.*)$`)
	expandedRecordHeader = regexp.MustCompile(`^[-─]\[ RECORD \d+ \]`)
	idColumn             = regexp.MustCompile(`(?i)^(?:\w+_)?(?:id|seq)$`)
)

// IDs reads a list of ids: one per line, a JSON array, or a table from psql or a spreadsheet. If the table has several
// columns, IDs reads the one whose header is column. It skips titles above the header. Each id is normalized by [ID].
func IDs(text, column string) (ids []string, err error) {
	var array []json.RawMessage
	if json.Unmarshal([]byte(text), &array) == nil && array != nil {
		for _, item := range array {
			if item[0] == '{' || item[0] == '[' {
				return nil, errors.New("the JSON array must hold only ids")
			}
			ids = append(ids, ID(stripQuotes(string(item))))
		}
		return ids, nil
	}
	if lines := Lines(text); len(lines) > 0 && expandedRecordHeader.MatchString(lines[0]) {
		return expandedIDs(lines, column)
	}
	table := splitLines(text)
	comma := blankPreamble(table, column)
	lines := filled(table)
	ruled := len(lines) > 1 && psqlDecorationLine.MatchString(lines[1]) && !strings.ContainsAny(lines[1], "(0123456789")
	rows, err := parseTable(table, comma)
	if err != nil || len(rows) == 0 {
		return nil, err
	}
	at, header := 0, rows[0].cells
	if ruled && !slices.ContainsFunc(header, isID) || slices.ContainsFunc(header, idColumn.MatchString) {
		rows = rows[1:]
		if countFilled(header) == 1 {
			at = slices.IndexFunc(header, func(name string) bool { return name != "" })
		} else {
			at = slices.IndexFunc(header, func(name string) bool { return strings.EqualFold(name, column) })
			if at < 0 {
				return nil, fmt.Errorf("the table has no column %s: select only the ids", column)
			}
		}
	} else {
		header = nil
	}
	for _, r := range rows {
		switch {
		case countFilled(header) <= 1 && countFilled(r.cells) > 1:
			return nil, fmt.Errorf("line %d has several values: give one id in each line, or a header that names the column %s", r.line, column)
		case countFilled(header) > 1 && len(r.cells) != len(header):
			return nil, fmt.Errorf("line %d does not have the columns of the header: select only the ids", r.line)
		case header == nil:
			ids = append(ids, ID(strings.Join(r.cells, "")))
		case at < len(r.cells) && r.cells[at] != "": // the cell is empty on the continuation lines of another column's value
			ids = append(ids, ID(r.cells[at]))
		}
	}
	return ids, nil
}

func isID(text string) bool {
	return uuid.Validate(text) == nil || text != "" && strings.Trim(text, "0123456789") == ""
}

type row struct {
	line  int
	cells []string
}

func countFilled(cells []string) (n int) {
	for _, cell := range cells {
		if cell != "" {
			n++
		}
	}
	return n
}

// parseTable splits the lines that hold data into cells. If comma is 0, their first separator character is the delimiter.
func parseTable(lines []string, comma rune) (rows []row, err error) {
	var data strings.Builder
	for _, line := range lines {
		line = strings.ReplaceAll(line, "│", "|")
		if !psqlDecorationLine.MatchString(trim(line)) {
			data.WriteString(strings.Trim(line, " "))
		}
		data.WriteByte('\n') // a blank line in its place keeps the line numbers right
	}
	r := csv.NewReader(strings.NewReader(data.String()))
	r.FieldsPerRecord = -1
	r.LazyQuotes = true
	if comma != 0 {
		r.Comma = comma
	} else if i := strings.IndexAny(data.String(), "|,;\t"); i >= 0 {
		r.Comma = rune(data.String()[i])
	}
	for {
		cells, err := r.Read()
		if errors.Is(err, io.EOF) {
			return rows, nil
		}
		if err != nil {
			return nil, err
		}
		for i := range cells {
			cells[i] = stripQuotes(cells[i])
		}
		if line, _ := r.FieldPos(0); countFilled(cells) > 0 {
			rows = append(rows, row{line, cells})
		}
	}
}

// expandedIDs reads the output of psql -x.
func expandedIDs(lines []string, column string) (ids []string, err error) {
	for _, line := range lines {
		if name, value, _ := strings.Cut(strings.Replace(line, "│", "|", 1), "|"); strings.EqualFold(trim(name), column) {
			ids = append(ids, ID(trim(value)))
		}
	}
	if len(ids) == 0 {
		return nil, fmt.Errorf("the records have no field %s: select only the ids", column)
	}
	return ids, nil
}
