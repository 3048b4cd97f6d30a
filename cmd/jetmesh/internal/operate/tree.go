package operate

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"jetmesh/admin/client"
	"jetmesh/internal/eventstate"
	"jetmesh/internal/obs/errorgroup"
	"jetmesh/internal/text/quantity"
)

// maxIndents bounds the indentation of a long chain. Deeper steps show their depth as a number.
const maxIndents = 12

// stateColumn is the index of STATE in the cells of a row.
const stateColumn = 1

// A treeRow is one step of a request.
type treeRow struct {
	branch string // the lines that lead to the step
	below  string // the lines that pass below it
	label  string
	cells  []string
	note   string
}

// PrintTree prints each request of a trace, with a line for each of its steps. notes are further text, by the id of
// a step. A width of 0 sets no limit.
func PrintTree(w io.Writer, nodes []client.TraceNode, notes map[string]string, width int) error {
	var b strings.Builder
	for len(nodes) > 0 {
		n := 1 + slices.IndexFunc(nodes[1:], func(n client.TraceNode) bool { return n.Depth == 0 })
		if n == 0 {
			n = len(nodes)
		}
		request := &nodes[0]
		heading := fmt.Sprintf("Request %s at %s", request.TraceId, PreciseTime(request.At))
		if request.State != "" {
			heading += ": " + request.State
		}
		if request.TookMs > 0 {
			heading += ", " + millis(request.TookMs)
		}
		b.WriteString(Wrap(Printable(heading), 2, width) + "\n")
		writeSteps(&b, w, treeRows(request, nodes[1:n], notes), width)
		if request.Narrowed {
			b.WriteString(Wrap(Printable("The request has other steps too: jetmesh trace "+request.TraceId), 2, width) + "\n")
		}
		nodes = nodes[n:]
		if len(nodes) > 0 {
			b.WriteString("\n")
		}
	}
	_, err := io.WriteString(Unescaped(w), b.String()) // each text is escaped, and the colours must not be
	return err
}

func treeRows(request *client.TraceNode, steps []client.TraceNode, notes map[string]string) []treeRow {
	rows := []treeRow{{label: "STEP", cells: []string{"OUTBOX", "STATE", "START", "WAITED", "TOOK", "ID"}}}
	lastChild := map[string]string{}
	for i := range steps {
		lastChild[steps[i].Parent] = steps[i].Id
	}
	aggregate := ""
	var lines []string // for each ancestor, whether its line goes on
	for i := range steps {
		n := &steps[i]
		branch, line := "├ ", "│ "
		if lastChild[n.Parent] == n.Id {
			branch = "└ "
			line = "  "
		}
		lines = lines[:min(max(n.Depth-1, 0), len(lines))]
		indent := strings.Join(lines, "")
		if len(lines) > maxIndents {
			indent = fmt.Sprintf("%-*s", 2*maxIndents, fmt.Sprintf("(depth %d)", n.Depth))
		}
		lines = append(lines, line)
		label := stepLabel(n)
		if n.AggregateId != "" && n.AggregateType+" "+n.AggregateId != aggregate { // a flow's steps would all repeat it
			aggregate = n.AggregateType + " " + n.AggregateId
			label += " of " + aggregate
		}
		row := treeRow{branch: indent + branch, below: indent + line, label: Printable(label), note: Printable(strings.TrimSpace(notes[n.Id] + " " + stepNote(n)))}
		outbox, start := n.Outbox, ""
		if n.Kind == client.TraceNodeHandler {
			outbox = "" // the event's outbox, not the handler's
		}
		if !n.At.IsZero() && n.Kind != client.TraceNodeMissing {
			start = "+" + Brief(max(n.At.Sub(request.At), 0))
		}
		for _, cell := range []string{Clip(outbox, 20), n.State, start, millis(n.WaitedMs), millis(n.TookMs), n.RecordId} {
			row.cells = append(row.cells, Printable(cell))
		}
		rows = append(rows, row)
	}
	return rows
}

func stepLabel(n *client.TraceNode) string {
	switch {
	case n.Kind == client.TraceNodeMissing:
		return "cause not found"
	case n.Kind == client.TraceNodeCommand:
		return "command " + n.Name
	case n.Kind == client.TraceNodeEvent:
		return n.Name
	case n.Tap && strings.HasPrefix(n.Name, "endpoint "):
		return n.Name
	case n.Tap:
		return "tap " + n.Name
	}
	return "handler " + n.Name
}

// stepNote says what the columns cannot, with the id that an operator needs to act.
func stepNote(n *client.TraceNode) string {
	switch {
	case n.Kind == client.TraceNodeMissing:
		return "purged, or in another trace or outbox: " + n.RecordId
	case !n.NotBefore.IsZero():
		return "due at " + Time(n.NotBefore)
	case n.State == eventstate.Postponed && n.ErrorCode != "":
		return cmp.Or(errorgroup.Gist(n.Error), n.ErrorCode) + ": " + n.RecordId
	case n.ErrorCode != "":
		return fmt.Sprintf("%s (%s): %s", cmp.Or(errorgroup.Gist(n.Error), n.ErrorCode), quantity.Grouped(n.Failures, "failed attempt"), n.RecordId)
	case n.Failures > 0:
		return "after " + quantity.Grouped(n.Failures, "failed attempt")
	}
	return ""
}

// writeSteps aligns the rows below their header. It leaves out empty columns, and the ids if they do not fit. A label
// that is too long wraps.
func writeSteps(b *strings.Builder, w io.Writer, rows []treeRow, width int) {
	size := utf8.RuneCountInString
	labels, widths := 0, make([]int, len(rows[0].cells))
	for _, row := range rows[1:] {
		labels = max(labels, size(row.branch+row.label))
		for i, cell := range row.cells {
			if cell != "" {
				widths[i] = max(widths[i], len(columnGap)+max(size(cell), size(rows[0].cells[i])))
			}
		}
	}
	room, ids := width, len(widths)-1
	for _, w := range widths[:ids] {
		room -= w
	}
	if width > 0 && labels+widths[ids] > room {
		labels = min(labels, max(room, 2*maxIndents+12))
		widths[ids] = 0
	}
	for _, row := range rows {
		first, more, _ := strings.Cut(Wrap(row.label, 0, max(labels-size(row.branch), 1)), "\n")
		var cells strings.Builder
		for i, cell := range row.cells {
			if widths[i] > 0 {
				tone := Plain
				if i == stateColumn {
					tone = toneOf(cell)
				}
				cells.WriteString(columnGap + paint(w, tone, cell) + strings.Repeat(" ", widths[i]-size(columnGap+cell)))
			}
		}
		if size(row.branch+first) > labels { // one long word leaves no room for the columns
			b.WriteString(row.branch + first + "\n")
			row.branch = row.below
			first = ""
		}
		b.WriteString(strings.TrimRight(fmt.Sprintf("%-*s%s", labels, row.branch+first, &cells), " ") + "\n")
		if width > 0 {
			row.note = Wrap(row.note, 0, max(width-size(row.below)-2, 1))
		}
		for line := range strings.Lines(strings.Trim(more+"\n"+row.note, "\n")) {
			b.WriteString(row.below + "  " + strings.TrimSuffix(line, "\n") + "\n")
		}
	}
}

// millis formats milliseconds briefly, and 0 as "".
func millis(ms float32) string {
	if ms == 0 {
		return ""
	}
	return Brief(time.Duration(float64(ms) * float64(time.Millisecond)))
}

// Brief formats a duration with two or three digits.
func Brief(d time.Duration) string {
	switch {
	case d == 0:
		return "0ms"
	case d < 10*time.Millisecond:
		return fmt.Sprintf("%.1fms", d.Seconds()*1000)
	case d < time.Second:
		return fmt.Sprintf("%dms", d.Milliseconds())
	case d < time.Minute:
		return fmt.Sprintf("%.1fs", d.Seconds())
	}
	return age(d)
}
