package relay

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/jsx/natsconn"
	"jetmesh/internal/retry"
)

// A standby that is promoted, or a backup that is restored, lacks the latest transactions; NATS remembers their outcomes. The relay
// notices such a database by its write-ahead log. From then on the success of an event that had been delivered before proves nothing,
// since the effect may be gone with its transaction: the event is delivered again, as a new generation. What its handler did with [Once]
// and is still there is not done again. Failures and operators' decisions stand in their records, and rows follow those.

// A position is one in a database's write-ahead log.
type position struct {
	Timeline string `json:"timeline"`
	WAL      string `json:"wal"` // as Postgres writes it
	// Lease is when the relay's lease was to end then. It only grows, also where the log of a restored backup has grown past that of before.
	Lease time.Time `json:"lease"`
}

// herePosition are the columns of a position. What follows it in the log is on the disk when the statement that asked has committed.
const herePosition = `left(pg_walfile_name(pg_current_wal_lsn()), 8), pg_current_wal_lsn()::text`

// follows reports whether a database at this place has everything that it had at the earlier one.
func (p position) follows(earlier position) bool {
	return p.Timeline == earlier.Timeline && p.offset() >= earlier.offset()
}

func (p position) offset() uint64 {
	high, low, _ := strings.Cut(p.WAL, "/")
	h, _ := strconv.ParseUint(high, 16, 32)
	l, _ := strconv.ParseUint(low, 16, 32)
	return h<<32 | l
}

// memory is the state of an outbox's database that NATS keeps with the durable of its outcomes.
type memory struct {
	Database position `json:"database"`
	Home     string   `json:"home"`  // where the database was: a copy in its place has a log of its own
	Epoch    int64    `json:"epoch"` // of the relay's lease, which each later one exceeds
	// Unsure is, by consumer, the sequence in the events stream up to which its owner had been given messages when the database
	// had forgotten something last.
	Unsure map[string]uint64 `json:"unsure,omitempty"`
	Stream time.Time         `json:"stream,omitzero"` // when the events stream was created that Unsure counts in

	highest uint64 // in Unsure: each outcome is compared with it
}

const (
	metaMemory  = "mesh.database" // stored on the server
	memoryEvery = time.Minute     // between notes of the place
)

// metadata is that of the outcomes' durable.
func (m memory) metadata() (map[string]string, error) {
	data, err := json.Marshal(m)
	if err != nil {
		return nil, fmt.Errorf("encode the database's WAL position: %w", err)
	}
	return map[string]string{metaMemory: string(data)}, nil
}

// RecordedHome returns the database that a relay recorded in the metadata of its outcomes durable.
func RecordedHome(metadata map[string]string) (home string, ok bool) {
	var m memory
	err := json.Unmarshal([]byte(metadata[metaMemory]), &m)
	return m.Home, err == nil
}

// A recovery delivers events again after the database has lost its latest transactions.
type recovery struct {
	*session
	*frontier
	routes *routes
	memory memory // constant after recall
	notes  noteCheck
}

// recall compares the database with its state recorded in NATS, before any outcome is applied.
func (r *recovery) recall(ctx context.Context, seen *lookout) error {
	if err := r.openNoteCheck(ctx, seen.streamLast); err != nil {
		return err
	}
	here := *r.lease.position.Load()
	earlier, known, err := r.remembered(ctx)
	if err != nil {
		return err
	}
	r.memory = memory{Database: here, Home: r.lease.home, Epoch: r.lease.epoch, Stream: seen.streamCreated}
	if len(earlier.Unsure) > 0 {
		stream, err := r.streamInfo(ctx)
		if err != nil {
			return err
		}
		if natsconn.Continues(stream, earlier.Stream) {
			r.memory.Unsure = earlier.Unsure
		}
	}
	defer func() {
		for _, upTo := range r.memory.Unsure {
			r.memory.highest = max(r.memory.highest, upTo)
		}
	}()
	if !known || r.complete(earlier) {
		return nil
	}
	if seen.silent {
		return errors.New("the database lacks its latest transactions, and some durables do not report their position")
	}
	owners, _ := r.routes.list()
	r.memory.Unsure = map[string]uint64{}
	for _, d := range owners {
		for _, consumer := range d.Consumers {
			r.memory.Unsure[consumer] = d.Delivered
		}
	}
	again, err := r.doubtRows(ctx)
	if err != nil {
		return err
	}
	more, err := r.doubtRecords(ctx)
	if again += more; err != nil {
		return err
	}
	r.log.Warn().Str("timeline", here.Timeline).Str("wal", here.WAL).Str("timeline_before", earlier.Database.Timeline).Str("wal_before", earlier.Database.WAL).
		Int("events", again).Msg("the database lacks its latest transactions: events whose effect may be lost are delivered again")
	return nil
}

// complete reports whether the database has all that it had when NATS heard of it last.
func (r *recovery) complete(earlier memory) bool {
	l := r.lease
	if earlier.Home != l.home {
		// A copy in the place of its original. It is complete if it was made when the latest relay had ended in good order; the adoption has
		// raised the epoch once.
		return !l.inherited && l.epoch > earlier.Epoch+1
	}
	return l.position.Load().follows(earlier.Database) && l.epoch > earlier.Epoch && (l.before == nil || !l.before.Before(earlier.Database.Lease))
}

func (r *recovery) remembered(ctx context.Context) (m memory, known bool, err error) {
	durable, err := r.m.JetStream().Consumer(ctx, r.m.Names.OutcomesStream(), r.m.Names.OutcomesDurable(r.sourceID))
	if errors.Is(err, jetstream.ErrConsumerNotFound) {
		return m, false, nil
	}
	if err != nil {
		return m, false, fmt.Errorf("look up durable %s: %w", r.m.Names.OutcomesDurable(r.sourceID), err)
	}
	text := durable.CachedInfo().Config.Metadata[metaMemory]
	if text == "" {
		return m, false, nil // of a relay that noted nothing
	}
	if err := json.Unmarshal([]byte(text), &m); err != nil {
		return m, false, fmt.Errorf("decode metadata %s of durable %s: %w", metaMemory, r.m.Names.OutcomesDurable(r.sourceID), err)
	}
	return m, true, nil
}

// memoryLoop notes how far the database's log has come.
func (r *recovery) memoryLoop(ctx context.Context) error {
	for range retry.Every(ctx, memoryEvery) {
		if _, err := r.bindOutcomes(ctx, r.sourceID); err != nil && ctx.Err() == nil {
			r.log.Debug().Err(err).Msg("cannot record the database's WAL position")
		}
	}
	return nil
}
