package operate

import (
	"strings"
	"time"

	"jetmesh/admin/client"
	"jetmesh/internal/diagnose/subhealth"
)

// Health returns the cell for a verdict. A pipe gets one word. h is nil if the admin server is from before 0.4.
func Health(h *client.SubscriptionHealth) DualText {
	if h == nil {
		return DualText{}
	}
	text := strings.ReplaceAll(h.State, "-", " ")
	if h.Level == subhealth.Attention {
		text = "! " + text
	}
	if !h.OldestAt.IsZero() && h.Level != subhealth.OK {
		text += ", oldest " + age(time.Since(h.OldestAt))
	}
	return DualText{Terminal: text, Piped: h.State}
}
