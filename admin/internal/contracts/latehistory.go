package contracts

import (
	"context"
	"slices"
	"time"

	"jetmesh/internal/engine/subscribers"
	"jetmesh/internal/jsonx/shape"
	"jetmesh/internal/obs/advice"
)

// checkLateHistory warns of each type whose past events an ordered subscriber would get after newer ones. That is no
// part of the verdict, because its handlers may be right in any order.
func (c *check) checkLateHistory(ctx context.Context) error {
	gained := slices.DeleteFunc(slices.Clone(c.file.Readers), func(r shape.Reader) bool {
		owner := c.state.owners[r.Consumer]
		ordered := owner != nil && owner.Durable != nil && owner.Durable.Ordered
		return !ordered || !r.StartsInThePast() || !c.willSubscribe(r) || isFlow(r.Consumer)
	})
	if len(gained) == 0 || advice.LateHistory.Ignored() {
		return nil
	}
	store := subscribers.Open(c.Mesh.JetStream(), c.Mesh.Names)
	reports, err := store.Reports(ctx)
	if err != nil {
		return err
	}
	for _, r := range gained {
		found, err := store.Get(ctx, r.Consumer)
		if _, err := subscribers.SplitUnreadable(err); err != nil {
			return err
		}
		if len(found) > 0 && found[0].WouldMisorder(r.Type, time.Time{}, reports) { // the file does not tell a FromTime's time
			warning := shape.Finding{Verdict: shape.CannotTell, Reason: subscribers.MisorderWarning(r.Consumer)}
			c.out.Warnings = append(c.out.Warnings, findingOf(r, warning))
		}
	}
	return nil
}
