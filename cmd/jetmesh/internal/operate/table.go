package operate

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"
	"unicode/utf8"
)

// A Table prints aligned columns, and escapes its cells with [Printable].
//
// A pipe gets whole cells, in the columns of [Table.Piped]. A terminal gets times as ages, and one line for each row in
// the columns of [Table.Terminal]. A table without those is a report: its lines wrap, so that nothing is cut.
type Table struct {
	// Label, if set, replaces the names of subscriptions on a terminal.
	Label func(subscription string) string

	w       io.Writer
	width   int // the terminal's width; 0 without a terminal
	header  []string
	piped   []int // column order for piped output, as indexes into header
	columns []Column
	rows    [][]cell
	heads   map[int]cell // by the index of the row that follows
	begun   bool         // a pipe has had the header
	widths  []int        // the widest cell of each column so far
}

type cell struct {
	text string
	tone Tone
}

const emptyCell = "-"

// NewTable begins a table; Flush writes it.
func NewTable(w io.Writer, header ...string) *Table {
	return &Table{w: w, width: Width(w), header: header}
}

// Header names the cells of a row. A table without a header shows one record as name-value pairs.
func (t *Table) Header(names ...string) { t.header = names }

// Piped chooses the columns for output that does not go to a terminal. The default is all of them.
func (t *Table) Piped(names ...string) {
	if t.width > 0 {
		return
	}
	for _, name := range names {
		t.piped = append(t.piped, slices.Index(t.header, name))
	}
}

// Terminal chooses the columns for a terminal. It ignores those that the header lacks.
func (t *Table) Terminal(columns ...Column) {
	if t.width > 0 {
		t.columns = columns
	}
}

// DualText is a cell with one text for a terminal and another for a pipe.
type DualText struct {
	Terminal, Piped string
	Tone            Tone
}

// State returns the cell for a state that a terminal calls word.
func State(word, piped string) DualText {
	return DualText{Terminal: word, Piped: piped, Tone: toneOf(word)}
}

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
func (t *Table) Row(values ...any) {
	row := make([]cell, len(values))
	for i, value := range values {
		if at, ok := value.(time.Time); ok && t.width > 0 {
			value = Age(at)
		}
		row[i] = t.cellOf(value)
	}
	t.rows = append(t.rows, row)
}

// Heading adds a line above the next row, across all columns. Only a table with [Table.Terminal] prints it.
func (t *Table) Heading(tone Tone, text string) {
	if t.heads == nil {
		t.heads = map[int]cell{}
	}
	t.heads[len(t.rows)] = cell{Printable(text), tone}
}

// Field adds a name-value line, unless the value is empty.
func (t *Table) Field(name string, value any) {
	if c := t.cellOf(value); c.text != emptyCell {
		t.rows = append(t.rows, []cell{{text: t.title(name)}, c})
	}
}

func (t *Table) cellOf(value any) (c cell) {
	switch v := value.(type) {
	case time.Time:
		value = Time(v)
	case DualText:
		value = t.Text(v)
		c.tone = v.Tone
	case Subscription:
		value = t.Subscription(string(v))
	}
	c.text = cmp.Or(Printable(fmt.Sprint(value)), emptyCell)
	return c
}

// title returns the name of a column or field for this table's output.
func (t *Table) title(name string) string {
	title, renamed := terminalTitles[strings.ToLower(name)]
	switch {
	case t.width == 0 || !renamed:
		return Printable(name)
	case name == strings.ToUpper(name):
		return strings.ToUpper(title)
	}
	return title
}

// Age formats the time since t briefly, such as "3h" or "in 3h". It returns "" for the zero time.
func Age(t time.Time) string {
	if t.IsZero() {
		return ""
	}
	return age(time.Since(t))
}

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

// Flush writes the rows added so far. More rows may follow; a terminal gets them as a table of their own.
func (t *Table) Flush() error {
	var text string
	switch {
	case t.columns == nil:
		text = t.whole()
	case !t.begun:
		text = t.fitted()
	case len(t.rows) > 0:
		text = "\n" + t.fitted()
	}
	t.rows = nil
	t.heads = nil
	t.begun = true
	_, err := io.WriteString(Unescaped(t.w), text) // each cell is escaped, and the colours must not be
	return err
}

// whole returns the rows without cutting a cell.
func (t *Table) whole() string {
	if t.header != nil && !t.begun {
		var titles []cell
		for _, name := range t.header {
			titles = append(titles, cell{text: t.title(name)})
		}
		t.rows = slices.Insert(t.rows, 0, titles)
	}
	for n, row := range t.rows {
		if t.piped != nil {
			t.rows[n] = nil
			for _, from := range t.piped {
				t.rows[n] = append(t.rows[n], row[from])
			}
		}
		for i, c := range t.rows[n] {
			if i == len(t.widths) {
				t.widths = append(t.widths, 0)
			}
			t.widths[i] = max(t.widths[i], utf8.RuneCountInString(c.text))
		}
	}
	var b strings.Builder
	for _, row := range t.rows {
		line, last := "", row[len(row)-1]
		for i, c := range row[:len(row)-1] {
			line += fmt.Sprintf("%-*s%s", t.widths[i], c.text, columnGap)
		}
		indent := utf8.RuneCountInString(line) // that of the last column
		if indent == 0 || indent > t.width/2 {
			indent = 2 * len(columnGap)
		}
		wrapped := Wrap(line+last.text, indent, t.width)
		if rest, ok := strings.CutPrefix(wrapped, line); ok {
			wrapped = line + paint(t.w, last.tone, rest)
		}
		b.WriteString(wrapped + "\n")
	}
	return b.String()
}
