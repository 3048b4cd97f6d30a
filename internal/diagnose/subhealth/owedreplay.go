package subhealth

import (
	"context"
	"fmt"
	"strings"
	"time"

	"jetmesh/internal/owedreplay"
	"jetmesh/mesh"
	"jetmesh/webhook/endpoints"
)

// OwedReplay returns the condition of an endpoint that is owed a replay, or none.
func (e Endpoint) OwedReplay() []Condition {
	r := e.Owed
	if r == nil {
		return nil
	}
	c := Condition{
		State: Missed, Level: Attention, Since: r.Since, Endpoint: e.ID, Replay: r.Command(),
		Evidence: "is owed a replay, because NATS has lost the webhooks that waited before " + r.Until.UTC().Format(time.RFC3339),
		Remedy:   fmt.Sprintf("run `%s`, which repeats delivered events too; or decline all owed replays with `jetmesh recover --decline-replays`", r.Command()),
		Facts:    map[string]any{"replaySince": r.Since, "replayUntil": r.Until},
	}
	if len(r.Left) > 0 {
		c.Evidence += "; it is still to be made in outbox " + strings.Join(r.Left, ", ")
	}
	if unsent := r.Unsent(); unsent != "" {
		c.Evidence = "has had its replay after NATS lost webhooks, but " + unsent
		c.Remedy = fmt.Sprintf("tell the partner, then end this alarm with a later --since: `%s`; or decline all owed replays with `jetmesh recover --decline-replays`", r.Command())
	}
	return []Condition{c}
}

// readOwedReplays adds to Endpoints, which lacks the endpoints that have no state.
func (f *Facts) readOwedReplays(ctx context.Context, m *mesh.Mesh) error {
	store := owedreplay.Of(m)
	if !store.Readable(ctx) {
		return nil
	}
	owed, err := store.List(ctx)
	for _, r := range owed {
		name := endpoints.SubscriptionOf(r.Endpoint)
		if len(f.Endpoints[name]) == 0 {
			f.Endpoints[name] = []Endpoint{{ID: r.Endpoint}}
		}
		f.Endpoints[name][0].Owed = r
	}
	return err
}
