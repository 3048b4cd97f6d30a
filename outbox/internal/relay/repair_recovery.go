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

// A walPosition is one in a database's write-ahead log.
type walPosition struct {
	Timeline string `json:"timeline"`
	WAL      string `json:"wal"` // as Postgres writes it
	// Lease is when the relay's lease was to end then. It only grows, also where the log of a restored backup has grown past that of before.
	Lease time.Time `json:"lease"`
}

// walPositionColumns are the columns of a position. What follows it in the log is on the disk when the statement that asked has committed.
const walPositionColumns = `left(pg_walfile_name(pg_current_wal_lsn()), 8), pg_current_wal_lsn()::text`

// follows reports whether a database at this place has everything that it had at the earlier one.
func (p walPosition) follows(earlier walPosition) bool {
	return p.Timeline == earlier.Timeline && p.offset() >= earlier.offset()
}

func (p walPosition) offset() uint64 {
	high, low, _ := strings.Cut(p.WAL, "/")
	h, _ := strconv.ParseUint(high, 16, 32)
	l, _ := strconv.ParseUint(low, 16, 32)
	return h<<32 | l
}

// dbCheckpoint is the state of an outbox's database that NATS keeps with the durable of its outcomes.
type dbCheckpoint struct {
	Database walPosition `json:"database"`
	Home     string      `json:"home"`  // where the database was: a copy in its place has a log of its own
	Epoch    int64       `json:"epoch"` // of the relay's lease, which each later one exceeds
	// Unsure is, by consumer, the sequence in the events stream up to which its owner had been given messages when the database
	// had forgotten something last.
	Unsure map[string]uint64 `json:"unsure,omitempty"`
	Stream time.Time         `json:"stream,omitzero"` // when the events stream was created that Unsure counts in

	highest uint64 // in Unsure: each outcome is compared with it
}

const (
	checkpointKey      = "mesh.database" // stored on the server
	checkpointInterval = time.Minute     // between notes of the place
)

// metadata is that of the outcomes' durable.
func (m dbCheckpoint) metadata() (map[string]string, error) {
	data, err := json.Marshal(m)
	if err != nil {
		return nil, fmt.Errorf("encode the database's WAL position: %w", err)
	}
	return map[string]string{checkpointKey: string(data)}, nil
}

// RecordedHome returns the database that a relay recorded in the metadata of its outcomes durable.
func RecordedHome(metadata map[string]string) (home string, ok bool) {
	var m dbCheckpoint
	err := json.Unmarshal([]byte(metadata[checkpointKey]), &m)
	return m.Home, err == nil
}

// A recovery delivers events again after the database has lost its latest transactions.
type recovery struct {
	*session
	*frontier
	routes     *routes
	checkpoint dbCheckpoint // constant after recall
	notes      noteCheck
}

// checkForDataLoss compares the database with its state recorded in NATS, before any outcome is applied.
func (r *recovery) checkForDataLoss(ctx context.Context, seen *routeWatcher) error {
	if err := r.openNoteCheck(ctx, seen.streamLast); err != nil {
		return err
	}
	here := *r.lease.position.Load()
	earlier, known, err := r.loadCheckpoint(ctx)
	if err != nil {
		return err
	}
	r.checkpoint = dbCheckpoint{Database: here, Home: r.lease.home, Epoch: r.lease.epoch, Stream: seen.streamCreated}
	if len(earlier.Unsure) > 0 {
		stream, err := r.streamInfo(ctx)
		if err != nil {
			return err
		}
		if natsconn.Continues(stream, earlier.Stream) {
			r.checkpoint.Unsure = earlier.Unsure
		}
	}
	defer func() {
		for _, upTo := range r.checkpoint.Unsure {
			r.checkpoint.highest = max(r.checkpoint.highest, upTo)
		}
	}()
	if !known || r.hasAllWrites(earlier) {
		return nil
	}
	if seen.incomplete {
		return errors.New("the database lacks its latest transactions, and some durables do not report their position")
	}
	owners, _ := r.routes.list()
	r.checkpoint.Unsure = map[string]uint64{}
	for _, d := range owners {
		for _, consumer := range d.Consumers {
			r.checkpoint.Unsure[consumer] = d.Delivered
		}
	}
	again, err := r.recheckRows(ctx)
	if err != nil {
		return err
	}
	more, err := r.recheckRecords(ctx)
	if again += more; err != nil {
		return err
	}
	r.log.Warn().Str("timeline", here.Timeline).Str("wal", here.WAL).Str("timeline_before", earlier.Database.Timeline).Str("wal_before", earlier.Database.WAL).
		Int("events", again).Msg("the database lacks its latest transactions: events whose effect may be lost are delivered again")
	return nil
}

// hasAllWrites reports whether the database has all that it had when NATS heard of it last.
func (r *recovery) hasAllWrites(earlier dbCheckpoint) bool {
	l := r.lease
	if earlier.Home != l.home {
		// A copy in the place of its original. It is complete if it was made when the latest relay had ended in good order; the adoption has
		// raised the epoch once.
		return !l.inherited && l.epoch > earlier.Epoch+1
	}
	return l.position.Load().follows(earlier.Database) && l.epoch > earlier.Epoch && (l.previousEnd == nil || !l.previousEnd.Before(earlier.Database.Lease))
}

func (r *recovery) loadCheckpoint(ctx context.Context) (m dbCheckpoint, known bool, err error) {
	durable, err := r.m.JetStream().Consumer(ctx, r.m.Names.OutcomesStream(), r.m.Names.OutcomesDurable(r.sourceID))
	if errors.Is(err, jetstream.ErrConsumerNotFound) {
		return m, false, nil
	}
	if err != nil {
		return m, false, fmt.Errorf("look up durable %s: %w", r.m.Names.OutcomesDurable(r.sourceID), err)
	}
	text := durable.CachedInfo().Config.Metadata[checkpointKey]
	if text == "" {
		return m, false, nil // of a relay that noted nothing
	}
	if err := json.Unmarshal([]byte(text), &m); err != nil {
		return m, false, fmt.Errorf("decode metadata %s of durable %s: %w", checkpointKey, r.m.Names.OutcomesDurable(r.sourceID), err)
	}
	return m, true, nil
}

// checkpointLoop notes how far the database's log has come.
func (r *recovery) checkpointLoop(ctx context.Context) error {
	for range retry.Every(ctx, checkpointInterval) {
		if _, err := r.bindOutcomes(ctx, r.sourceID); err != nil && ctx.Err() == nil {
			r.log.Debug().Err(err).Msg("cannot record the database's WAL position")
		}
	}
	return nil
}
