package remote

import (
	"jetmesh/admin/client"
	"jetmesh/cmd/jetmesh/internal/operate"
	"jetmesh/internal/eventstate"
)

// setApartPostponed gives the postponed events of an answer a state of their own on a terminal. The API counts them as
// retrying or waiting, and so do pipes. answer is a pointer.
func (c *adminCall) setApartPostponed(answer any) {
	if !c.terminal() {
		return
	}
	switch a := answer.(type) {
	case *client.Event:
		namePostponed(&a.State, &a.WaitReason)
	case *client.EventDetail:
		namePostponed(&a.State, &a.WaitReason)
	case *client.PublishedEvent:
		for i := range a.Subscribers {
			namePostponed(&a.Subscribers[i].EventState, &a.Subscribers[i].WaitReason)
		}
	case *client.EventSummary:
		for i := range a.Groups {
			g := &a.Groups[i]
			g.Retryable -= g.Planned
			g.Postponed = g.Planned
			if g.Planned > 0 && g.Planned == g.Total {
				g.Status = eventstate.Postponed
			}
		}
	}
}

func namePostponed(state *client.EventState, why *client.WaitReason) {
	if why.Code == eventstate.Postponed {
		*state = eventstate.Postponed
	}
	if *state == eventstate.Postponed && !why.Since.IsZero() {
		why.Text = "Postponed for " + elapsed(why.Since) + " so far. " + why.Text
	}
}

// hintAtPostponed follows the notes of a preview, which count the postponed events.
func (c *adminCall) hintAtPostponed(preview *client.BatchPreview) {
	if preview.Planned == 0 || c.cmd.Flags().Changed("postponed") || c.cmd.Flag("status").Value.String() == eventstate.Postponed {
		return
	}
	hint := "To leave the postponed events out, add --postponed=false. It selects only events that have failed."
	if len(c.cmd.Flags().Args()) > 0 {
		hint = "To leave the postponed events out, remove the ids that jetmesh events ls --status waiting,retrying --postponed lists."
	}
	c.printHint("%s", operate.Wrap(hint, 2, operate.Width(c.errs)))
}
