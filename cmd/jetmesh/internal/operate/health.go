package operate

import (
	"slices"
	"strings"

	"jetmesh/admin/client"
	"jetmesh/internal/diagnose/subhealth"
	"jetmesh/internal/text/quantity"
)

// Health returns the cell for a verdict. A pipe gets one word. h may be nil.
func Health(h *client.SubscriptionHealth) DualText {
	if h == nil {
		return DualText{}
	}
	state, level := h.State, h.Level
	cell := DualText{Terminal: strings.ReplaceAll(state, "-", " "), Piped: h.State}
	if state == subhealth.Blocked {
		cell.Terminal = "waiting for retry"
	}
	switch {
	case level == subhealth.Attention:
		cell.Terminal = "! " + cell.Terminal
		cell.Tone = Red
	case level != subhealth.OK && !slices.Contains(quietStates, state):
		cell.Tone = Amber
	}
	return cell
}

// quietStates are no reason to worry, although their level is not ok.
var quietStates = []string{subhealth.CatchingUp, subhealth.Disabled, subhealth.Paused, subhealth.Rebuilding, subhealth.Removed, subhealth.Unknown}

// HealthWithAge is like [Health], and tells a terminal how long the oldest event has waited.
func HealthWithAge(h *client.SubscriptionHealth) DualText {
	cell := Health(h)
	if h == nil || h.OldestAt.IsZero() {
		return cell
	}
	if h.Level != subhealth.OK {
		cell.Terminal += ", oldest " + Age(h.OldestAt)
	}
	return cell
}

// Failing returns a terminal's cell for failing events, such as "2 exhausted, 1 retrying".
func Failing(exhausted, retrying int) DualText {
	switch {
	case exhausted > 0 && retrying > 0:
		return DualText{Terminal: quantity.Number(exhausted) + " exhausted, " + quantity.Number(retrying) + " retrying", Tone: Red}
	case exhausted > 0:
		return DualText{Terminal: quantity.Number(exhausted) + " exhausted", Tone: Red}
	case retrying > 0:
		return DualText{Terminal: quantity.Number(retrying) + " retrying", Tone: Amber}
	}
	return DualText{}
}

// Conditions returns a line for each condition of a verdict, with its remedy. h may be nil.
func Conditions(h *client.SubscriptionHealth) (lines []string) {
	if h == nil || h.Conditions == nil {
		return nil
	}
	for _, c := range *h.Conditions {
		lines = append(lines, "it "+c.Evidence+" -> "+c.Remedy)
	}
	return lines
}
