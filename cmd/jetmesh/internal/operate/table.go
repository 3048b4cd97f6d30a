package operate

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"time"
	"unicode/utf8"
)

// A Table prints aligned columns, and escapes its cells with [Printable].
//
// If a row is wider than the terminal, its last columns move to lines below it, so put the important columns first. On
// a terminal, times in rows are shown as ages.
type Table struct {
	// Label, if set, replaces the names of subscriptions on a terminal.
	Label func(subscription string) string

	w      io.Writer
	width  int // the terminal's width; 0 without a terminal
	header []string
	piped  []int // column order for piped output, as indexes into header
	rows   [][]string
	widths []int // the widest cell of each column so far
}

// NewTable begins a table; Flush writes it.
func NewTable(w io.Writer, header ...string) *Table {
	t := &Table{w: w, width: Width(w)}
	if len(header) > 0 {
		t.Header(header...)
	}
	return t
}

// Header names the columns. A table without a header shows one record as name-value pairs.
func (t *Table) Header(names ...string) {
	t.header = names
	t.rows = append(t.rows, names)
}

// Piped sets the order of columns for output that does not go to a terminal.
func (t *Table) Piped(names ...string) {
	if t.width > 0 {
		return
	}
	for _, name := range names {
		t.piped = append(t.piped, slices.Index(t.header, name))
	}
}

// DualText is a cell with one text for a terminal and another for a pipe.
type DualText struct{ Terminal, Piped string }

// Subscription is a cell that holds a subscription's name, see [Table.Label].
type Subscription string

// Subscription returns the name under which the table shows a subscription.
func (t *Table) Subscription(name string) string {
	if t.width == 0 || t.Label == nil {
		return name
	}
	return t.Label(name)
}

// Text returns a cell's text for this table's output.
func (t *Table) Text(cell DualText) string {
	if t.width == 0 {
		return cell.Piped
	}
	return cell.Terminal
}

// Row adds a line. Empty cells are shown as "-".
func (t *Table) Row(cells ...any) {
	texts := make([]string, len(cells))
	for i, cell := range cells {
		if at, ok := cell.(time.Time); ok && t.width > 0 && !at.IsZero() {
			cell = age(time.Since(at))
		}
		texts[i] = t.cellText(cell)
	}
	t.rows = append(t.rows, texts)
}

// Field adds a name-value line, unless the value is empty.
func (t *Table) Field(name string, value any) {
	if text := t.cellText(value); text != "-" {
		t.rows = append(t.rows, []string{name, text})
	}
}

func (t *Table) cellText(cell any) string {
	switch c := cell.(type) {
	case time.Time:
		return Time(c)
	case DualText:
		cell = t.Text(c)
	case Subscription:
		cell = t.Subscription(string(c))
	}
	text := Printable(fmt.Sprint(cell))
	if text == "" {
		return "-"
	}
	return text
}

// age formats a duration briefly, such as "3h", or "in 3h" if it is negative.
func age(d time.Duration) string {
	if d < 0 {
		return "in " + age(-d)
	}
	for _, unit := range []struct {
		name string
		of   time.Duration
	}{{"d", 24 * time.Hour}, {"h", time.Hour}, {"m", time.Minute}} {
		if d >= 2*unit.of {
			return fmt.Sprintf("%d%s", d/unit.of, unit.name)
		}
	}
	return fmt.Sprintf("%ds", d/time.Second)
}

const columnGap = "  "

// Flush writes the rows added so far. More rows may follow.
func (t *Table) Flush() error {
	for n, row := range t.rows {
		if t.piped != nil {
			t.rows[n] = make([]string, len(t.piped))
			for to, from := range t.piped {
				t.rows[n][to] = row[from]
			}
			row = t.rows[n]
		}
		for i, cell := range row {
			if i == len(t.widths) {
				t.widths = append(t.widths, 0)
			}
			t.widths[i] = max(t.widths[i], utf8.RuneCountInString(cell))
		}
	}
	var b strings.Builder
	for _, row := range t.rows {
		indent := 3 * len(columnGap)
		if t.header == nil && len(row) > 1 {
			indent = t.widths[0] + len(columnGap) // align wrapped lines with the value column
		}
		var text strings.Builder
		t.write(&text, row)
		for line := range strings.SplitSeq(text.String(), "\n") {
			b.WriteString(Wrap(line, indent, t.width) + "\n")
		}
	}
	t.rows = nil
	_, err := io.WriteString(t.w, b.String())
	return err
}

func (t *Table) write(b *strings.Builder, row []string) {
	fit := t.columnsThatFit(len(row))
	for i, cell := range row[:fit] {
		b.WriteString(cell)
		if i < fit-1 {
			b.WriteString(strings.Repeat(" ", t.widths[i]-utf8.RuneCountInString(cell)) + columnGap)
		}
	}
	used := t.width // width used on the current line; starting full forces a line break
	for i, cell := range row[fit:] {
		name := t.header[fit+i]
		repeatsName := cell == row[0] && strings.Trim(cell, "0123456789") != "" // hide a cell that repeats the first column, unless it is a number
		if cell == "-" || cell == name || repeatsName {
			continue
		}
		text := strings.ToLower(name) + " " + cell
		used += len(columnGap) + utf8.RuneCountInString(text)
		if used > t.width {
			b.WriteString("\n" + columnGap)
			used = len(columnGap) + len(columnGap) + utf8.RuneCountInString(text)
		}
		b.WriteString(columnGap + text)
	}
}

// columnsThatFit returns how many columns fit side by side on the terminal.
func (t *Table) columnsThatFit(columns int) int {
	if t.width == 0 || t.header == nil {
		return columns
	}
	used := 0
	for i := range columns {
		used += t.widths[i]
		if used > t.width && i > 0 {
			return i
		}
		used += len(columnGap)
	}
	return columns
}
