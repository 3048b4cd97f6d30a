package remote

import (
	"cmp"
	"fmt"
	"io"
	"math"
	"slices"
	"strings"
	"time"

	"jetmesh/admin/client"
	"jetmesh/cmd/jetmesh/internal/operate"
	"jetmesh/internal/text/quantity"
)

// showSettings adds the settings with which the processes run a subscription. For a program without Defaults, a pipe
// gets no further lines, since scripts read it.
func showSettings(t *operate.Table, w io.Writer, all []client.SubscriptionSettings) {
	if operate.Width(w) == 0 && !slices.ContainsFunc(all, func(s client.SubscriptionSettings) bool { return s.Defaults != "" }) {
		return
	}
	for _, s := range all {
		release := cmp.Or(s.Defaults, "not set")
		if len(all) > 1 && len(s.Instances) > 0 {
			release += ", in process " + s.Instances[0]
			if others := len(s.Instances) - 1; others > 0 {
				release += " and " + quantity.Of(others, "other")
			}
		}
		t.Field("defaults", release)
		var text string
		if s.TimeoutSeconds > 0 {
			text = "Timeout " + exactSpan(s.TimeoutSeconds) + ", "
		}
		if s.RetryForSeconds > 0 {
			text += "RetryFor " + exactSpan(s.RetryForSeconds) + ", "
		}
		text += fmt.Sprintf("MaxAttempts %d, Concurrency %d", s.MaxAttempts, s.Concurrency)
		if s.SharedConnections > 0 {
			text += " (" + quantity.Of(s.SharedConnections, "shared connection") + ")"
		}
		if s.LimitConcurrency > 0 {
			text += fmt.Sprintf(", Limit %d at once", s.LimitConcurrency)
		}
		if s.LimitRate > 0 {
			text += fmt.Sprintf(", Limit %s in %s", quantity.Of(s.LimitRate, "start"), exactSpan(s.LimitPerSeconds))
		}
		t.Field("settings", text)
	}
}

// exactSpan writes 23h for 23h0m0s.
func exactSpan(seconds float64) string {
	span := time.Duration(math.Round(seconds * float64(time.Second)))
	return strings.NewReplacer("h0m0s", "h", "m0s", "m").Replace(span.String())
}
