package remote

import (
	"cmp"
	"fmt"
	"slices"

	"jetmesh/admin/client"
	"jetmesh/cmd/jetmesh/internal/operate"
	"jetmesh/internal/text/quantity"
)

// briefReasons has the words for a column, by the code of a client.WaitReason.
var briefReasons = map[string]string{
	"no_relay": "no relay", "no_subscription": "no subscriber", "no_process": "no process", "earlier_event": "an earlier event", "unknown": "no answer from NATS",
}

// whyCell says in a few words why an event waits, or since when and where it runs.
func whyCell(e *client.Event) string {
	switch {
	case !e.Running.Since.IsZero():
		return runningFor(e.Running) + " in " + e.Running.Instance
	case e.State == client.EventScheduled:
		return "due " + operate.Age(e.NotBefore)
	case e.WaitReason.Ahead > 0:
		return "about " + quantity.Number(e.WaitReason.Ahead) + " ahead"
	}
	return cmp.Or(briefReasons[e.WaitReason.Code], e.WaitReason.Code)
}

// maxProgressNotes bounds the notes below a list.
const maxProgressNotes = 5

// progressNotes explain the waiting and running events of a list in whole sentences, for which no column has room.
type progressNotes struct {
	notes   []*progressNote
	omitted bool
}

// A progressNote stands for the events of one subscriber that are in one state for one reason.
type progressNote struct {
	oldest client.Event
	events int
	mixed  bool // their sentences differ
}

// add takes the events in the list's order, the newest first.
func (p *progressNotes) add(e client.Event) {
	if e.WaitReason.Text == "" && e.Running.Since.IsZero() {
		return
	}
	i := slices.IndexFunc(p.notes, func(n *progressNote) bool {
		return n.oldest.Consumer == e.Consumer && n.oldest.State == e.State && n.oldest.WaitReason.Code == e.WaitReason.Code
	})
	switch {
	case i >= 0:
		n := p.notes[i]
		n.mixed = n.mixed || n.oldest.WaitReason.Text != e.WaitReason.Text || n.oldest.Running != e.Running
		n.oldest = e
		n.events++
	case len(p.notes) < maxProgressNotes:
		p.notes = append(p.notes, &progressNote{oldest: e, events: 1})
	default:
		p.omitted = true
	}
}

func (p *progressNotes) print(c *adminCall) (err error) {
	if len(p.notes) == 0 || !c.terminal() {
		return nil
	}
	lines := []string{""}
	for _, n := range p.notes {
		e := &n.oldest
		lead := fmt.Sprintf("%s %s at %s", quantity.Number(n.events), e.State, e.Consumer)
		if n.mixed {
			lead += ", such as " + e.Id
		}
		lines = append(lines, lead+": "+progressText(e.WaitReason, e.Running))
	}
	if p.omitted {
		lines = append(lines, "jetmesh events show ID explains the others.")
	}
	for _, line := range lines {
		err = cmp.Or(err, operate.PrintMarked(c.out, operate.Plain, "", line, 2))
	}
	return err
}
