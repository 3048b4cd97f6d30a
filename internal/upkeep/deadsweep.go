package upkeep

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"time"

	"jetmesh/internal/engine"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/natsx/kv"
	"jetmesh/internal/natsx/streamread"
	"jetmesh/mesh"
)

// maxSettledPerSweep bounds the memory of one sweep. The next sweep continues where this one stopped.
const maxSettledPerSweep = 100_000

// A DeadSweeper removes the dead letters of events that were later settled: replayed successfully, marked dispatched,
// or skipped. Each relay runs one. It is not safe for concurrent use.
type DeadSweeper struct {
	Mesh *mesh.Mesh
	Owns func(source string) bool // reports whether to sweep the events of this outbox

	bucketCreated time.Time // a recreated failures bucket restarts its revisions at 1
	lastRevision  uint64    // the last revision that was examined
}

// A closedRecord is the failure record of an event that was dispatched or skipped.
type closedRecord struct {
	subscription string
	generation   int
}

// closedRecords maps event ids to their closed failure records, for one consumer and event type.
type closedRecords map[string][]closedRecord

// Sweep reads the failure records that changed since the last sweep, and reads dead letters only if one of those
// records is settled. When nothing has changed it makes two small requests, however many dead letters there are.
func (s *DeadSweeper) Sweep(ctx context.Context) error {
	dead, err := s.Mesh.JetStream().Stream(ctx, s.Mesh.Names.DeadStream())
	if err != nil {
		return fmt.Errorf("mesh: open stream %s: %w", s.Mesh.Names.DeadStream(), err)
	}
	if dead.CachedInfo().State.Msgs == 0 {
		return nil
	}
	settled, last, err := s.newlySettled(ctx)
	if err != nil {
		return fmt.Errorf("mesh: list failure records: %w", err)
	}
	names := newSubscriptionHistories(s.Mesh)
	for kind, events := range settled {
		err := engine.Of(s.Mesh).DeadLetters.EachDeadLetter(ctx, kind, func(d meshtype.DeadLetter) error { return s.remove(ctx, &d, events[d.ID], names) })
		if err != nil && !errors.As(err, new(*mesh.FieldError)) { // a row with an illegal name was never published
			return err
		}
	}
	s.lastRevision = last
	return nil
}

// remove deletes a dead letter if one of its event's closed records applies to it.
func (s *DeadSweeper) remove(ctx context.Context, d *meshtype.DeadLetter, list []closedRecord, names subscriptionHistories) error {
	for _, by := range list {
		if d.Generation > by.generation || !s.Owns(d.Source) { // a later generation is a new failure
			continue
		}
		switch applies, err := names.tookOver(ctx, by.subscription, d.Subscription); {
		case err != nil:
			return err
		case !applies:
			continue
		}
		// Look up the record under the letter's own subscription name, because a former name may be in use again.
		rec, _, err := engine.Of(s.Mesh).Ledger.Record(ctx, d.Subscription, d.ID)
		if err != nil || rec != nil && !rec.Closed() {
			return err
		}
		if err := engine.Of(s.Mesh).DeadLetters.DiscardDeadLetter(ctx, d.Seq); !errors.Is(err, meshtype.ErrNoDeadLetter) {
			return err
		}
		return nil
	}
	return nil
}

// subscriptionHistories finds out which subscription took over another's events. Failure records move with the events,
// but dead letters keep the old subscription name.
type subscriptionHistories struct {
	floors *kv.Bucket
	names  mesh.Names
	known  map[string]subscriptionHistory
}

func newSubscriptionHistories(m *mesh.Mesh) subscriptionHistories {
	return subscriptionHistories{checkpointBucket(m), m.Names, map[string]subscriptionHistory{}}
}

// subscriptionNamePattern validates a name from a dead letter's header, which may be damaged, before the name is used
// in a subject.
var subscriptionNamePattern = regexp.MustCompile(`^[\w-]{1,64}$`)

type subscriptionHistory struct {
	isOwner     bool
	formerNames []string
}

// tookOver reports whether the subscription named now is responsible for events that failed at the one named before.
func (l subscriptionHistories) tookOver(ctx context.Context, now, before string) (bool, error) {
	if now == before {
		return true, nil
	}
	heir, err := l.lookup(ctx, now)
	if renamed := slices.Contains(heir.formerNames, before); err != nil || renamed || !heir.isOwner {
		return renamed, err
	}
	other, err := l.lookup(ctx, before)
	return other.isOwner, err // an event has one owner at a time, so its consumer must have moved
}

func (l subscriptionHistories) lookup(ctx context.Context, subscription string) (subscriptionHistory, error) {
	found, ok := l.known[subscription]
	if ok || !subscriptionNamePattern.MatchString(subscription) {
		return found, nil
	}
	var f meshtype.Checkpoint
	if _, _, err := l.floors.Load(ctx, l.names.OwnerDurable(subscription), &f); err != nil {
		return subscriptionHistory{}, err
	}
	found.isOwner = f.Subscription != ""
	for _, r := range f.Renames {
		found.formerNames = append(found.formerNames, r.From)
	}
	l.known[subscription] = found
	return found, nil
}

// newlySettled returns the newly settled events, by consumer and type.
func (s *DeadSweeper) newlySettled(ctx context.Context) (settled map[meshtype.DeadFilter]closedRecords, last uint64, err error) {
	records := kv.Open(s.Mesh.JetStream(), s.Mesh.Names.FailuresBucket()).Source("*.*")
	if records.Opened, err = records.JS.Stream(ctx, records.Stream); err != nil {
		return nil, 0, err
	}
	info := records.Opened.CachedInfo()
	if !info.Created.Equal(s.bucketCreated) || info.State.LastSeq < s.lastRevision {
		s.bucketCreated = info.Created
		s.lastRevision = 0
	}
	if s.lastRevision == info.State.LastSeq {
		return nil, s.lastRevision, nil
	}
	settled = map[meshtype.DeadFilter]closedRecords{}
	found := 0
	err = records.Between(ctx, s.lastRevision+1, info.State.LastSeq+1, func(msg *streamread.Message) bool {
		last = msg.Seq
		var rec meshtype.Record
		// Only an operator's decision settles a dead event, and it raises the generation above 0. Ordinary retries do
		// not.
		if json.Unmarshal(msg.Data, &rec) == nil && rec.Closed() && rec.Generation > 0 && rec.Subscription != "" && s.Owns(rec.Source) {
			kind := meshtype.DeadFilter{Consumer: rec.Consumer, Type: rec.EventType}
			if settled[kind] == nil {
				settled[kind] = closedRecords{}
			}
			settled[kind][rec.EventID] = append(settled[kind][rec.EventID], closedRecord{rec.Subscription, rec.Generation})
			found++
		}
		return found < maxSettledPerSweep
	})
	if found < maxSettledPerSweep {
		last = info.State.LastSeq
	}
	return settled, last, err
}
