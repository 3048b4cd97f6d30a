package registry

import (
	"context"
	"encoding/json"
	"slices"
	"strings"
	"time"

	"jetmesh/internal/natsx/floors"
	"jetmesh/mesh/meshtype"
)

// Predecessors returns the subscriptions that may have handled a consumer's events after a time, before a rename or a
// move gave the consumer to s.
func (reg *Registry) Predecessors(ctx context.Context, s meshtype.SubscriptionState, consumer string, after time.Time) ([]string, error) {
	var names []string
	if s.Floor != nil {
		for _, r := range s.Floor.Renames {
			if r.At.After(after) {
				names = append(names, r.From)
			}
		}
	}
	own, err := reg.Assignment(ctx, s.Name)
	if err != nil {
		return nil, err
	}
	if slices.Contains(own.Gained, consumer) && own.Handled[consumer].At.After(after) { // a split records no rename
		err = reg.Checkpoints.Bucket.All(ctx, floors.Assignment.Key("*"), func(key string, data []byte, _ uint64) {
			var a Assignment
			if json.Unmarshal(data, &a) == nil && slices.Contains(a.Lost, consumer) {
				names = append(names, strings.TrimPrefix(key, string(floors.Assignment)))
			}
		})
	}
	return except(union(names, nil), []string{s.Name}), err
}
