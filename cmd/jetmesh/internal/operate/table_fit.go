package operate

import (
	"cmp"
	"slices"
	"strings"
	"unicode"

	"golang.org/x/text/width"
)

// A Column says how a list fits one of its columns into a terminal. If the columns are too wide, the list does this,
// and stops as soon as they fit:
//
//  1. It moves [Cut] columns that are the same in every row into a line below the list.
//  2. It cuts the widest of the other [Cut] columns.
//  3. It leaves out [Column.Optional] columns, and on a narrow terminal then the last ones.
type Column struct {
	name, title string
	least       int // the width to which it may be cut; 0 if it stays whole
	rank        int // 0 unless it is optional
}

// Whole returns a column that is never cut, for ids, numbers and times.
func Whole(name string) Column { return Column{name: name} }

// Cut returns a column of text that may be cut to a width.
func Cut(name string, least int) Column { return Column{name: name, least: least} }

// As gives the column another title on a terminal.
func (c Column) As(title string) Column {
	c.title = title
	return c
}

// Optional leaves the column out if it is empty or lacks room. The highest rank goes first.
func (c Column) Optional(rank int) Column {
	c.rank = rank
	return c
}

// A filledColumn is a column with its title as the first cell.
type filledColumn struct {
	Column
	cells []cell
	width int
}

func (c *filledColumn) same() bool {
	return !slices.ContainsFunc(c.cells[1:], func(other cell) bool { return other != c.cells[1] })
}

func (c *filledColumn) empty() bool {
	return len(c.cells) == 1 || c.same() && c.cells[1].text == emptyCell
}

func (c *filledColumn) narrowest() int {
	if c.least == 0 {
		return c.width
	}
	return min(c.width, max(c.least, len(c.cells[0].text)))
}

type layout []*filledColumn

func (l layout) width(of func(*filledColumn) int) int {
	sum := -len(columnGap)
	for _, c := range l {
		sum += of(c) + len(columnGap)
	}
	return sum
}

func currentWidth(c *filledColumn) int { return c.width }

// fitted returns the rows with one line for each.
func (t *Table) fitted() string {
	columns := t.fill()
	var common layout
	if len(t.rows) > 1 && columns.width(currentWidth) > t.width {
		columns, common = columns.withoutCommon()
	}
	columns = columns.within(t.width)
	var b strings.Builder
	for n := range len(t.rows) + 1 {
		if head, found := t.heads[n-1]; found {
			if n > 1 {
				b.WriteString("\n")
			}
			b.WriteString(paint(t.w, head.tone, Wrap(head.text, 4, t.width)) + "\n")
		}
		line := ""
		for _, c := range columns {
			text := cutTo(c.cells[n].text, c.width)
			line += paint(t.w, c.cells[n].tone, text) + strings.Repeat(" ", c.width-displayWidth(text)) + columnGap
		}
		b.WriteString(strings.TrimRight(line, " ") + "\n")
	}
	return b.String() + t.describeCommon(common)
}

// describeCommon returns the line for the columns that are the same in every row, or "".
func (t *Table) describeCommon(common layout) string {
	if len(common) == 0 {
		return ""
	}
	var parts []string
	for _, c := range common {
		parts = append(parts, strings.ToLower(c.cells[0].text)+" "+c.cells[1].text)
	}
	text := Wrap("In every row: "+strings.Join(parts, "; "), 2, t.width)
	for _, c := range common {
		text = strings.Replace(text, c.cells[1].text, paint(t.w, c.cells[1].tone, c.cells[1].text), 1)
	}
	return text + "\n"
}

func (t *Table) fill() (columns layout) {
	for _, spec := range t.columns {
		i := slices.Index(t.header, spec.name)
		if i < 0 {
			continue
		}
		c := &filledColumn{Column: spec, cells: []cell{{text: cmp.Or(spec.title, t.title(spec.name))}}}
		for _, row := range t.rows {
			c.cells = append(c.cells, row[i])
		}
		for _, each := range c.cells {
			c.width = max(c.width, displayWidth(each.text))
		}
		if c.rank == 0 || !c.empty() {
			columns = append(columns, c)
		}
	}
	return columns
}

// withoutCommon returns the columns that tell rows apart, and the others unless they are empty.
func (l layout) withoutCommon() (rest, common layout) {
	for i, c := range l {
		switch {
		case i == 0 || c.least == 0 || !c.same():
			rest = append(rest, c)
		case !c.empty():
			common = append(common, c)
		}
	}
	return rest, common
}

// within leaves out and narrows columns until they fit. The first always stays.
func (l layout) within(room int) layout {
	for len(l) > 1 && l.width((*filledColumn).narrowest) > room {
		least := 1 // the least important
		for i := 2; i < len(l); i++ {
			if l[i].rank >= l[least].rank {
				least = i
			}
		}
		l = slices.Delete(l, least, least+1)
	}
	for l.width(currentWidth) > room {
		var widest *filledColumn
		for _, c := range l {
			if c.width > c.narrowest() && (widest == nil || c.width >= widest.width) {
				widest = c
			}
		}
		if widest == nil {
			break
		}
		widest.width--
	}
	return l
}

// cutTo shortens text to a number of a terminal's columns.
func cutTo(text string, columns int) string {
	if displayWidth(text) <= columns {
		return text
	}
	used := 0
	for i, r := range text {
		used += runeWidth(r)
		if used >= columns {
			return text[:i] + "…"
		}
	}
	return text
}

func displayWidth(text string) (columns int) {
	for _, r := range text {
		columns += runeWidth(r)
	}
	return columns
}

func runeWidth(r rune) int {
	switch kind := width.LookupRune(r).Kind(); {
	case unicode.Is(unicode.Mn, r):
		return 0
	case kind == width.EastAsianWide, kind == width.EastAsianFullwidth:
		return 2
	}
	return 1
}
