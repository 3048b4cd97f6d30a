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

	"jetmesh/internal/natsx/natsconn"
	"jetmesh/internal/pg/anydriver"
	"jetmesh/internal/retry"
)

// A promoted standby or a restored backup lacks the latest transactions, while NATS still has their outcomes. The relay
// detects such a database by its WAL position. A success of an event delivered before the loss then proves nothing,
// because the handler's effect may be lost too. So the relay delivers the event again as a new generation. A handler
// made with outbox.Handle skips the event if its effect survived. Failures and operators' decisions are in the failure
// records, and the rows are updated from those.

// A walPosition is a position in a database's write-ahead log.
type walPosition struct {
	Timeline string `json:"timeline"`
	WAL      string `json:"wal"` // an LSN in Postgres' text form
	// Lease is the end of the relay's lease at that moment. It reveals a restored backup even after the backup's WAL
	// has grown past the recorded position.
	Lease time.Time `json:"lease"`
}

// walPositionColumns selects the timeline and LSN of a walPosition. The WAL up to that LSN is on disk once the
// selecting statement has committed.
const walPositionColumns = `left(pg_walfile_name(pg_current_wal_lsn()), 8), pg_current_wal_lsn()::text`

// follows reports whether p is on the same timeline as earlier, and not behind it.
func (p walPosition) follows(earlier walPosition) bool {
	return p.Timeline == earlier.Timeline && p.offset() >= earlier.offset()
}

func (p walPosition) offset() uint64 {
	high, low, _ := strings.Cut(p.WAL, "/")
	h, _ := strconv.ParseUint(high, 16, 32)
	l, _ := strconv.ParseUint(low, 16, 32)
	return h<<32 | l
}

// A dbCheckpoint is the state of an outbox's database that the relay stores in NATS, in the metadata of its outcomes
// durable.
type dbCheckpoint struct {
	Database walPosition `json:"database"`
	Home     string      `json:"home"`  // identity of the database; a copy has a different identity and its own WAL
	Epoch    int64       `json:"epoch"` // epoch of the relay's lease; every later lease has a higher one
	// Unsure holds, by consumer, the last stream sequence delivered to its owner when the database last lost
	// transactions. Successes up to that sequence are not trusted.
	Unsure map[string]uint64 `json:"unsure,omitempty"`
	Stream time.Time         `json:"stream,omitzero"` // creation time of the events stream that Unsure refers to

	highest uint64 // highest sequence in the map Unsure, to rule out most outcomes quickly
}

const (
	checkpointKey      = "mesh.database" // metadata key on the outcomes durable; stored, so it must not change
	checkpointInterval = time.Minute     // time between updates of the checkpoint
)

// metadata encodes the checkpoint as metadata for the outcomes durable.
func (m dbCheckpoint) metadata() (map[string]string, error) {
	data, err := json.Marshal(m)
	if err != nil {
		return nil, fmt.Errorf("encode the database's WAL position: %w", err)
	}
	return map[string]string{checkpointKey: string(data)}, nil
}

// RecordedHome returns the identity of the database that a relay recorded in the metadata of its outcomes durable.
func RecordedHome(metadata map[string]string) (home string, ok bool) {
	var m dbCheckpoint
	err := json.Unmarshal([]byte(metadata[checkpointKey]), &m)
	return m.Home, err == nil
}

// A recovery delivers events again after the database has lost its latest transactions.
type recovery struct {
	*session
	*readProgress
	routes     *routes
	topics     *topics
	checkpoint dbCheckpoint // does not change once repairDataLoss has run
	notes      inboxCheck
}

// repairDataLoss compares the database with the checkpoint in NATS, and sets r.checkpoint. If the database has lost
// transactions, it redelivers the affected events. It must run before any outcome is applied.
func (r *recovery) repairDataLoss(ctx context.Context, watcher *routeWatcher) error {
	if err := r.initInboxCheck(ctx, watcher.streamLast); err != nil {
		return err
	}
	here := *r.lease.position.Load()
	earlier, known, err := r.loadCheckpoint(ctx)
	if err != nil {
		return err
	}
	r.checkpoint = dbCheckpoint{Database: here, Home: r.lease.home, Epoch: r.lease.epoch, Stream: watcher.streamCreated}
	if len(earlier.Unsure) > 0 {
		stream, err := r.streamInfo(ctx)
		if err != nil {
			return err
		}
		if natsconn.SameOrCopyOf(stream, earlier.Stream) {
			r.checkpoint.Unsure = earlier.Unsure
		}
	}
	defer func() {
		for _, upTo := range r.checkpoint.Unsure {
			r.checkpoint.highest = max(r.checkpoint.highest, upTo)
		}
	}()
	if !known || r.hasAllWrites(earlier) {
		r.lease.noDataLoss.Store(true)
		return nil
	}
	if watcher.incomplete {
		return errors.New("the database lacks its latest transactions, and some durables do not report their position")
	}
	owners, _ := r.routes.list()
	r.checkpoint.Unsure = map[string]uint64{}
	for _, d := range owners {
		for _, consumer := range d.Consumers {
			r.checkpoint.Unsure[consumer] = d.Delivered
		}
	}
	for _, table := range []string{"scheduled", "topic_scheduled"} {
		_, err := r.db.Exec(ctx, r.cfg.Schema.SQL(strings.ReplaceAll(releaseDebounced, "{{table}}", table)))
		if err != nil && anydriver.SQLState(err) != "42501" {
			return fmt.Errorf("release debounced events: %w", err)
		}
	}
	// Recreate the lost events of recurring schedules first, so that their outcomes find a row.
	for due := 1; due > 0; {
		// 42501 is insufficient_privilege. A relay without the grant has never created such an event, so none was lost.
		if due, err = r.makeRecurringEvents(ctx); err != nil && anydriver.SQLState(err) != "42501" {
			return err
		}
	}
	r.topics.log.Recover(ctx)
	// The data loss may have put an event that was already handled back into table scheduled. Move it to the outbox
	// now, because the checks below compare a failure record only with an outbox row.
	for moved := 1; moved > 0; {
		due, err := r.moveDue(ctx, true)
		if err != nil && anydriver.SQLState(err) != "42501" { // likewise, a relay without the grant has never moved an event
			return fmt.Errorf("move the scheduled events that are due: %w", err)
		}
		moved = due.moved
	}
	if err := r.scheduleCommandRestore(ctx); err != nil {
		return err
	}
	again, err := r.recheckRows(ctx)
	if err != nil {
		return err
	}
	more, err := r.recheckRecords(ctx)
	again += more
	if err != nil {
		return err
	}
	if err := r.notifyFlowsOfFailover(ctx, owners, earlier); err != nil {
		return err
	}
	r.log.Warn().Str("timeline", here.Timeline).Str("wal", here.WAL).Str("timeline_before", earlier.Database.Timeline).Str("wal_before", earlier.Database.WAL).
		Int("events", again).Msg("the database lacks its latest transactions: events whose effect may be lost are delivered again")
	return nil
}

// releaseDebounced makes all debounced events due at once. A debounced event may have been handled before the data
// loss, and its payload replaced since. Its failure record would then report the old success for the new payload. The
// recovery prevents that only for events that have an outbox row.
const releaseDebounced = `
update {{schema}}.{{table}} set not_before = now(), debounce_key = null where id = any(array(
	select id from {{schema}}.{{table}} where debounce_key is not null and not_before > now() for update skip locked))`

// hasAllWrites reports whether the database still has every transaction that it had at the earlier checkpoint.
func (r *recovery) hasAllWrites(earlier dbCheckpoint) bool {
	l := r.lease
	if earlier.Home != l.home {
		// A copy has replaced the original. It is complete if it was made after the last relay had released its lease.
		// The adoption itself has raised the epoch by one.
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
		return m, false, nil // the previous relay stored no checkpoint
	}
	if err := json.Unmarshal([]byte(text), &m); err != nil {
		return m, false, fmt.Errorf("decode metadata %s of durable %s: %w", checkpointKey, r.m.Names.OutcomesDurable(r.sourceID), err)
	}
	return m, true, nil
}

// checkpointLoop stores the database's WAL position in NATS every checkpointInterval.
func (r *recovery) checkpointLoop(ctx context.Context) error {
	for range retry.Every(ctx, checkpointInterval) {
		if _, err := r.bindOutcomes(ctx, r.sourceID); err != nil && ctx.Err() == nil {
			r.log.Debug().Err(err).Msg("cannot record the database's WAL position")
		}
	}
	return nil
}
