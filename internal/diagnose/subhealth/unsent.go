package subhealth

import (
	"fmt"
	"strings"
	"time"
)

// unsentReports returns the events that passed the endpoint's filters, but that it was not allowed to get.
func (e Endpoint) unsentReports() (found []Condition) {
	u := e.Unsent
	if !u.TenantsSince.IsZero() && !u.Resent {
		c := Condition{
			State: Missed, Level: Attention, Since: u.TenantsSince, Endpoint: e.ID,
			Evidence: "has not been sent tenants' events since " + u.TenantsSince.UTC().Format(time.RFC3339) + ", because nobody has chosen whose events it gets",
			Remedy:   fmt.Sprintf("run `jetmesh webhooks update %s` with `--tenant NAME` or `--all-tenants`, then `jetmesh webhooks resend %[1]s --missed`", e.ID),
			Facts:    map[string]any{"missedSince": u.TenantsSince},
		}
		if !u.ChosenAt.IsZero() {
			c.Level = Notice
			c.Evidence = "was not sent tenants' events from " + u.TenantsSince.UTC().Format(time.RFC3339) + " until its tenants were chosen"
			c.Remedy = fmt.Sprintf("send them with `jetmesh webhooks resend %s --missed`, or decline with `jetmesh webhooks enable %[1]s`", e.ID)
		}
		found = append(found, c)
	}
	if since := u.TypesSince.UTC().Format(time.RFC3339); !u.TypesSince.IsZero() {
		types := strings.Fields(u.Types)
		found = append(found, Condition{
			State: Missed, Level: attentionIf(u.AllTypes), Since: u.TypesSince, Endpoint: e.ID,
			Evidence: "was not sent events that nobody had offered to its tenant: " + strings.Join(types, ", "),
			Remedy: fmt.Sprintf("if the tenant may have a type, put it into the catalogue, or add it to the present filter with `jetmesh webhooks update %s --type`: "+
				"repeat the flag for each type of the filter, or give --type '*' too if there is none. Then run "+
				"`jetmesh webhooks resend %[1]s --since %s --all-outboxes`; `jetmesh webhooks enable %[1]s` clears this", e.ID, since),
			Facts: map[string]any{"withheldSince": u.TypesSince, "withheldTypes": types},
		})
	}
	return found
}
