package remote

import (
	"fmt"
	"math"
	"strings"
	"time"

	"jetmesh/admin/client"
	"jetmesh/cmd/jetmesh/internal/operate"
	"jetmesh/internal/text/quantity"
)

// showSettings adds the settings with which the processes run a subscription.
func showSettings(t *operate.Table, all []client.SubscriptionSettings) {
	for _, s := range all {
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
		if len(all) > 1 && len(s.Instances) > 0 {
			text += ", in process " + s.Instances[0]
			if others := len(s.Instances) - 1; others > 0 {
				text += " and " + quantity.Of(others, "other")
			}
		}
		t.Field("settings", text)
	}
}

// exactSpan writes 23h for 23h0m0s.
func exactSpan(seconds float64) string {
	span := time.Duration(math.Round(seconds * float64(time.Second)))
	return strings.NewReplacer("h0m0s", "h", "m0s", "m").Replace(span.String())
}
