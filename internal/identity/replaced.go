package identity

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/natsx/floors"
	"jetmesh/internal/natsx/kv"
	"jetmesh/mesh"
)

// An adoption cannot write to the original, so NATS tells the original that it was replaced. For each adopted source id
// it lists the homes of the databases that have had the id, the present one last.

func bucket(m *mesh.Mesh) *kv.Bucket { return kv.Open(m.JetStream(), m.Names.FloorsBucket()) }

// Lost returns the outbox's source ids that another database has adopted. A database that NATS does not list keeps its
// ids, because its adoption may not have been noted. m may be nil.
func (o Outbox) Lost(ctx context.Context, m *mesh.Mesh) (lost []string, err error) {
	if o.Moved || m == nil {
		return nil, nil
	}
	for _, id := range o.used() {
		var homes []string
		_, _, err := bucket(m).Load(ctx, floors.Homes.Key(id), &homes)
		if err != nil && !errors.Is(err, jetstream.ErrStreamNotFound) {
			return nil, fmt.Errorf("outbox: check whether the database was replaced: %w", err)
		}
		if i := slices.Index(homes, o.Home); i >= 0 && i < len(homes)-1 {
			lost = append(lost, id)
		}
	}
	return lost, nil
}

// NoteAdoption notes that the database home has taken a source id from the replaced homes.
func NoteAdoption(ctx context.Context, m *mesh.Mesh, id, home string, replaced []string) error {
	_, err := kv.Change(ctx, bucket(m), floors.Homes.Key(id), func(homes *[]string, _ bool) bool {
		earlier := slices.Compact(slices.Sorted(slices.Values(slices.Concat(*homes, replaced))))
		earlier = slices.DeleteFunc(earlier, func(h string) bool { return h == home || h == "" })
		*homes = append(earlier, home)
		return true
	})
	if errors.Is(err, jetstream.ErrStreamNotFound) { // a new NATS, whose topology is not applied yet
		return nil
	}
	return err
}
