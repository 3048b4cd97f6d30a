package remote

import (
	"fmt"
	"io"
	"time"

	"jetmesh/admin/client"
	"jetmesh/cmd/jetmesh/internal/operate"
	"jetmesh/internal/diagnose/subhealth"
	"jetmesh/internal/diagnose/subview"
	"jetmesh/internal/text/quantity"
	"jetmesh/internal/webhooks/endpoints"
)

// showPace says how fast a subscriber works, and when it will have caught up. A pipe gets no further lines, since scripts
// read it.
func showPace(t *operate.Table, w io.Writer, sub *client.Subscription) {
	if _, isEndpoint := endpoints.IDOf(sub.Name); operate.Width(w) == 0 || isEndpoint {
		return
	}
	p := sub.Pace
	if p == nil {
		return
	}
	t.Field("slots", fmt.Sprintf("%d of %d busy", min(max(p.Busy, len(sub.Running)), p.Slots), p.Slots)) // runs are reported sooner than the load
	if p.ConnectionHolders != "" {
		t.Field("pool", "events wait for connections, held by "+p.ConnectionHolders+" -> "+subhealth.PoolRemedy)
	}
	runTime := "no run has ended in the last minute"
	if p.RunSeconds > 0 {
		runTime = roughSpan(p.RunSeconds)
	}
	if p.EarlierRunSeconds > 0 {
		runTime += fmt.Sprintf("; it was %s %s ago", roughSpan(p.EarlierRunSeconds), quantity.Of(int(time.Since(p.EarlierAt).Minutes()), "minute"))
	}
	t.Field("run time", runTime)
	t.Field("rate", quantity.Grouped(p.PerMinute, "event")+" a minute")
	switch {
	case p.Trend == subview.NotFalling:
		t.Field("backlog", "not catching up")
	case p.CatchUpSeconds > 0 && p.Trend == subview.Falling:
		t.Field("backlog", "caught up in about "+roughSpan(float64(p.CatchUpSeconds)))
	case p.CatchUpSeconds > 0:
		t.Field("backlog", "caught up in about "+roughSpan(float64(p.CatchUpSeconds))+", if no more events arrive")
	}
}

func roughSpan(seconds float64) string {
	switch {
	case seconds < 0.001:
		return "under 1 ms"
	case seconds < 1:
		return fmt.Sprintf("%.0f ms", 1000*seconds)
	case seconds < 10:
		return fmt.Sprintf("%.1f s", seconds)
	case seconds < 120:
		return fmt.Sprintf("%.0f s", seconds)
	case seconds < 7200:
		return fmt.Sprintf("%.0f minutes", seconds/60)
	}
	return fmt.Sprintf("%.0f hours", seconds/3600)
}

// briefRuns estimates the busy slots whose events count as waiting, because processes report only runs of a second or more.
func briefRuns(sub *client.Subscription, n *client.EventCounts) int {
	if sub.Pace == nil {
		return 0
	}
	return max(min(sub.Pace.Busy-max(n.Running, len(sub.Running)), n.Waiting), 0)
}
