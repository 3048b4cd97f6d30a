package owedreplay

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"jetmesh/internal/engine/outboxname"
	"jetmesh/internal/natsx/kv"
	"jetmesh/internal/natsx/natsconn"
	"jetmesh/internal/upkeep"
	"jetmesh/mesh"
	"jetmesh/webhook"
	"jetmesh/webhook/endpoints"
)

// keyPrefix, followed by an endpoint's id, is the key of a [Replay] in the bucket mesh-admin.
const keyPrefix = "owed-replay."

// A Store reads and changes the owed replays of a mesh. It needs the admin role, and is safe for concurrent use.
type Store struct {
	m      *mesh.Mesh
	bucket mesh.Documents
}

// Of returns the store of a mesh.
func Of(m *mesh.Mesh) Store {
	return Store{m, mesh.Documents{Mesh: m, Bucket: m.Names.AdminBucket()}}
}

// Readable reports whether the NATS user may list the replays.
func (s Store) Readable(ctx context.Context) bool {
	return natsconn.Of(s.m.JetStream()).MayPublish(ctx, "$JS.API.CONSUMER.CREATE."+s.bucket.Stream()+".>")
}

// Stored returns the replays by their endpoint's id. Some of these endpoints may not exist.
func (s Store) Stored(ctx context.Context) (map[string]*Replay, error) {
	all := map[string]*Replay{}
	err := s.bucket.All(ctx, keyPrefix+"*", func(_ string, data []byte, _ uint64) {
		if r := decode(data); r != nil {
			all[r.Endpoint] = r
		}
	})
	return all, err
}

// List returns the replays of the endpoints that exist, the oldest endpoint first.
func (s Store) List(ctx context.Context) (owed []*Replay, err error) {
	stored, err := s.Stored(ctx)
	if err != nil || len(stored) == 0 {
		return nil, err
	}
	list, err := endpoints.NewRegistry(s.m).Current(ctx)
	for _, e := range list {
		if r := stored[e.ID]; r != nil {
			owed = append(owed, r)
		}
	}
	return owed, err
}

// Add stores the replay that a lost endpoint is owed, given its last state. It widens an earlier one. An endpoint that
// owns its consumer is owed none, because the relay sends its unsettled events again.
func (s Store) Add(ctx context.Context, e *endpoints.Endpoint, st webhook.State) error {
	if e.Owner {
		return nil
	}
	events, err := s.m.Events(ctx)
	if err != nil {
		return err
	}
	lost := lostPeriod(e, st, natsconn.FirstCreated(events.CachedInfo()), s.m.Now())
	return s.change(ctx, e.ID, func(old *Replay) (*Replay, error) {
		next := &Replay{Period: lost}
		if old != nil && old.Since.Before(next.Since) {
			next.Since = old.Since
		}
		return next, nil
	})
}

// PurgeNotes warns the operator if a replay of p may lack events that its endpoint is owed.
func (s Store) PurgeNotes(ctx context.Context, p Period, read purgeReader) ([]string, error) {
	if p.MissedOnly {
		return missedPurgeNotes(p, read)
	}
	data, _, _, err := s.bucket.Get(ctx, keyPrefix+p.Endpoint)
	r := decode(data)
	if err != nil || r == nil || !r.coveredBy(p, false) {
		return nil, err
	}
	until, err := r.purgedUntil(p, read)
	if until.IsZero() {
		return nil, err
	}
	return []string{"The endpoint is owed a replay, but " + r.describePurge(until) + ". After this replay, jetmesh overview shows how to end the alarm."}, nil
}

// NoteMade records that the outbox with the given ids has replayed a period. If that covers an owed replay, and no other
// outbox has yet to make it, the replay ends, unless events were purged.
func (s Store) NoteMade(ctx context.Context, p Period, outbox []string, byTenant bool, read purgeReader) error {
	if p.CoversMissed {
		if err := s.noteResent(ctx, p.Endpoint, outbox); err != nil {
			return err
		}
	}
	return s.change(ctx, p.Endpoint, func(old *Replay) (*Replay, error) {
		if old == nil || !old.coveredBy(p, byTenant) {
			return old, nil
		}
		next := &Replay{Period: old.Period, Made: slices.Concat(old.Made, outbox), Purged: map[string]time.Time{}}
		purged, err := old.purgedUntil(p, read)
		if err != nil {
			return nil, err
		}
		maps.Copy(next.Purged, old.Purged)
		for _, id := range outbox {
			if purged.IsZero() {
				delete(next.Purged, id)
			} else if !slices.Contains(old.Made, id) { // an earlier job has sent what was purged since
				next.Purged[id] = purged
			}
		}
		slices.Sort(next.Made)
		next.Made = slices.Compact(next.Made)
		next.Left, err = s.outboxesBesides(ctx, next.Made)
		if len(next.Left) == 0 && len(next.Purged) == 0 {
			return nil, err
		}
		return next, err
	})
}

// outboxesBesides returns the sorted names of the outboxes with other ids that have had a relay or an admin server
// since the loss.
func (s Store) outboxesBesides(ctx context.Context, ids []string) ([]string, error) {
	announced, err := kv.Under[outboxname.Entry](ctx, kv.Open(s.m.JetStream(), s.bucket.Bucket), outboxname.EntryKey)
	if err != nil {
		return nil, err
	}
	named := outboxname.Unique(announced)
	names, err := upkeep.OtherOutboxes(ctx, s.m, func(source string) bool { return named[source] != "" || slices.Contains(ids, source) })
	for source, name := range named {
		if !slices.Contains(ids, source) {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names, err
}

// Decline ends all replays, and returns how many were owed to endpoints that exist.
func (s Store) Decline(ctx context.Context) (declined int, err error) {
	owed, err := s.List(ctx)
	if err != nil {
		return 0, err
	}
	stored, err := s.Stored(ctx)
	if err != nil {
		return 0, err
	}
	for id := range stored {
		if err := s.change(ctx, id, func(*Replay) (*Replay, error) { return nil, nil }); err != nil {
			return 0, err
		}
	}
	return len(owed), nil
}

const maxTries = 20

// change replaces an endpoint's replay with the result of fn, unless that is its argument. Nil stands for no replay.
func (s Store) change(ctx context.Context, id string, fn func(old *Replay) (*Replay, error)) error {
	for range maxTries {
		data, revision, _, err := s.bucket.Get(ctx, keyPrefix+id)
		if err != nil {
			return err
		}
		old := decode(data)
		next, err := fn(old)
		if err != nil || next == old {
			return err
		}
		data = nil
		if next != nil {
			if data, err = json.Marshal(next); err != nil {
				return fmt.Errorf("webhook: encode the owed replay of endpoint %s: %w", id, err)
			}
		}
		if _, err := s.bucket.Put(ctx, keyPrefix+id, data, revision, 0); !errors.Is(err, mesh.ErrConflict) {
			return err
		}
	}
	return fmt.Errorf("webhook: store the owed replay of endpoint %s: %w", id, mesh.ErrConflict)
}

// decode returns nil unless data holds a replay.
func decode(data []byte) *Replay {
	r := new(Replay)
	if json.Unmarshal(data, r) != nil {
		return nil
	}
	return r
}
