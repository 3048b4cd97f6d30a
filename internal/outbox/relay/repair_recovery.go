package relay

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pgerrcode"
	"github.com/jackc/pgx/v5"
	"github.com/nats-io/nats.go/jetstream"
	"github.com/rs/zerolog"

	"jetmesh/internal/identity"
	"jetmesh/internal/natsx/natsconn"
	"jetmesh/internal/pg/anydriver"
	"jetmesh/internal/retry"
)

// A promoted standby or a restored backup lacks the latest transactions, while NATS still has their outcomes. The relay
// suspects such a database by its position, and then looks for proof that it lacks nothing; see repair_doubt.go. Without
// that proof, the success of an event delivered earlier means nothing, because the handler's effect may be lost. So the
// relay delivers the event again as a new generation. A handler made with outbox.Handle skips the event if its effect
// survived. Failures and operators' decisions are in the failure records, and the rows are updated from those.

// A dbCheckpoint is the state of an outbox's database that the relay stores in NATS, in the metadata of its outcomes
// durable. A stored one may lack Holder, Schema, Place, Table and Recovered.
type dbCheckpoint struct {
	Database walPosition `json:"database"`
	Home     string      `json:"home"`             // identity of the database; a copy has a different identity and its own WAL
	Epoch    int64       `json:"epoch"`            // epoch of the relay's lease; every later lease has a higher one
	Holder   string      `json:"holder,omitempty"` // of that lease
	Schema   string      `json:"schema,omitempty"`
	Place    string      `json:"place,omitempty"` // see [identity.PlaceSQL]
	// Table is the oid of table outbox. Restoring a dump into the same database changes it, and neither the identity
	// nor the WAL shows that.
	Table uint32 `json:"table,omitempty"`
	// Unsure holds, by consumer, the last stream sequence delivered to its owner when the database last lost
	// transactions. Successes up to that sequence are not trusted.
	Unsure map[string]uint64 `json:"unsure,omitempty"`
	Stream time.Time         `json:"stream,omitzero"` // creation time of the events stream that Unsure refers to
	// Recovered is when Unsure was set, by the mesh's clock.
	Recovered time.Time `json:"recovered,omitzero"`
	// Strays has the stream sequences of the messages that their lines must wait for; see [stray].
	Strays []uint64 `json:"strays,omitempty"`
	// Provisional says that the session had not begun to work; see [lease.checkpointPosition].
	Provisional bool `json:"provisional,omitempty"`
	// Repairs is always true. Without it, a forgotten `jetmesh recover` of 0.8 would leave this outbox out in silence.
	Repairs bool `json:"repairs"`

	adopted bool   // it is that of a former source id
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

// RecordedOutbox is like [RecordedHome], with all that identifies the outbox and its relay.
func RecordedOutbox(metadata map[string]string) identity.Recorded {
	var m dbCheckpoint
	_ = json.Unmarshal([]byte(metadata[checkpointKey]), &m)
	return identity.Recorded{Home: m.Home, Schema: m.Schema, Place: m.Place, Table: m.Table, Holder: m.Holder, Epoch: m.Epoch, LeaseEnd: m.Database.Lease.UTC()}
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

// repairDataLoss compares the database with the checkpoint in NATS, and sets r.checkpoint. If the database may have
// lost transactions, it redelivers the affected events. It must run before any outcome is applied.
func (r *recovery) repairDataLoss(ctx context.Context, watcher *routeWatcher) error {
	if err := r.initInboxCheck(ctx, watcher.streamLast); err != nil {
		return err
	}
	here := *r.lease.position.Load()
	earlier, outcomes, err := r.loadCheckpoint(ctx)
	if err != nil {
		return err
	}
	table, place, err := r.identifyTable(ctx)
	if err != nil {
		return err
	}
	r.checkpoint = dbCheckpoint{
		Database: here, Home: r.lease.home, Schema: string(r.cfg.Schema), Epoch: r.lease.epoch, Holder: r.m.Instance(), Table: table,
		Place: place, Stream: watcher.streamCreated, Repairs: true,
	}
	if len(earlier.Unsure) > 0 {
		stream, err := r.streamInfo(ctx)
		if err != nil {
			return err
		}
		if natsconn.SameOrCopyOf(stream, earlier.Stream) {
			r.checkpoint.Unsure = earlier.Unsure
			r.checkpoint.Recovered = earlier.Recovered
			r.checkpoint.Strays = earlier.Strays
		}
	}
	defer func() {
		for _, upTo := range r.checkpoint.Unsure {
			r.checkpoint.highest = max(r.checkpoint.highest, upTo)
		}
	}()
	whole := outcomes == nil
	if !whole {
		if whole, err = r.isWhole(ctx, earlier); err != nil {
			return err
		}
	}
	if whole {
		r.lease.noDataLoss.Store(true)
		return r.topics.log.SkipLostPositions(ctx, false) // a restore can look like a restart
	}
	if watcher.incomplete {
		return errors.New("the database may lack its latest transactions, and some durables do not report their position")
	}
	return r.repair(ctx, earlier, outcomes)
}

// repair runs each part of the recovery unless the relay can prove it needless. outcomes is the state of the outbox's
// outcomes durable.
func (r *recovery) repair(ctx context.Context, earlier dbCheckpoint, outcomes *jetstream.ConsumerInfo) error {
	owners := r.routes.list()
	delivered := map[string]uint64{}
	for _, d := range owners {
		for _, consumer := range d.Consumers {
			delivered[consumer] = d.Delivered
		}
	}
	d, err := r.assess(ctx, earlier, owners, delivered)
	if err != nil {
		return err
	}
	if err := r.publishRewind(ctx, &d, earlier); err != nil {
		return err
	}
	if err := r.recheckCommands(ctx, &d, outcomes); err != nil {
		return err
	}
	if err := r.topics.log.SkipLostPositions(ctx, d.affectsEvents()); err != nil {
		return err
	}
	only, err := r.firedBefore(ctx)
	if err != nil {
		return err
	}
	var again int
	if d.affectsEvents() {
		r.checkpoint.Unsure = delivered
		r.checkpoint.Recovered = r.m.Now()
		again, err = r.recoverEvents(ctx, d.sent, only)
		if err != nil {
			return err
		}
		strays, err := r.findStrays(ctx, owners, d.sent)
		if err != nil {
			return err
		}
		r.checkpoint.Strays = append(r.checkpoint.Strays, strays...)
	} else {
		r.topics.log.Recover(ctx, only...) // a lost rebuild need not have sent a message
	}
	if err := r.notifyFlowsOfFailover(ctx, &d, owners, earlier); err != nil {
		return err
	}
	here := r.checkpoint.Database
	log := r.log.With().Str("timeline", here.Timeline).Str("wal", here.WAL).Str("timeline_before", earlier.Database.Timeline).Str("wal_before", earlier.Database.WAL).Logger()
	switch {
	case d.lost:
		log.Warn().Int("events", again).Msg("the database lacks its latest transactions: this outbox's events are delivered again; for other outboxes', run `jetmesh recover`")
	case d.affectsEvents():
		log.Info().Int("events", again).Msg("Postgres has switched over or restarted: events in flight are delivered again")
	default:
		log.Info().Msg("Postgres has switched over or restarted: no event was in flight")
	}
	return nil
}

// recoverEvents restores the rows that the relay had made, and redelivers the unsettled events up to checkpoint.Unsure.
// only is the result of firedBefore.
func (r *recovery) recoverEvents(ctx context.Context, sent sentMessages, only []string) (again int, err error) {
	if err := r.releaseDebounced(ctx, sent); err != nil {
		return 0, err
	}
	// Recreate the lost events of recurring schedules first, so that their outcomes find a row.
	for due := 1; due > 0; {
		// 42501 is insufficient_privilege. A relay without the grant has never created such an event, so none was lost.
		if due, err = r.recurrer.MakeEvents(ctx, r.sourceID, r.applied); err != nil && anydriver.SQLState(err) != pgerrcode.InsufficientPrivilege {
			return 0, err
		}
	}
	r.topics.log.Recover(ctx, only...)
	// The data loss may have put an event that was already handled back into table scheduled. Move it to the outbox
	// now, because the checks below compare a failure record only with an outbox row.
	for moved := 1; moved > 0; {
		due, err := r.moveDue(ctx, true, only)
		if err != nil && anydriver.SQLState(err) != pgerrcode.InsufficientPrivilege { // likewise, a relay without the grant has never moved an event
			return 0, fmt.Errorf("move the scheduled events that are due: %w", err)
		}
		moved = due.moved
	}
	r.copier.Recover(ctx)
	again, err = r.recheckRows(ctx)
	if err != nil {
		return again, err
	}
	more, err := r.recheckRecords(ctx)
	return again + more, err
}

// awaitNATS repeats a read until it succeeds, or has failed for NATSOutage. An error ends the session, and the next one
// begins the recovery again.
func (s *session) awaitNATS(ctx context.Context, read func() error) error {
	err := read()
	giveUp := time.Now().Add(s.tuning.NATSOutage)
	for b := retry.Start(100*time.Millisecond, time.Second); err != nil && ctx.Err() == nil && time.Now().Before(giveUp); {
		s.logFault(zerolog.DebugLevel, err).Msg("cannot read from NATS for the recovery, retrying")
		b.Wait(ctx)
		err = read()
	}
	return err
}

// identifyTable returns the oid and the place of table outbox. It fails while a restore may still be loading the rows,
// which comes before the indexes.
func (r *recovery) identifyTable(ctx context.Context) (oid uint32, place string, err error) {
	const identify = `select to_regclass('{{schema}}.outbox')::oid, ` + identity.PlaceSQL + ` where to_regclass('{{schema}}.outbox_seq') is not null`
	err = r.db.QueryRow(ctx, r.cfg.Schema.SQL(identify)).Scan(&oid, &place)
	if errors.Is(err, pgx.ErrNoRows) {
		return 0, "", errors.New("table outbox lacks its index outbox_seq: let the restore finish, or repeat it")
	}
	if err != nil {
		return 0, "", fmt.Errorf("identify table outbox: %w", err)
	}
	return oid, place, nil
}

// isReloaded reports whether a dump was loaded into other tables than those of the earlier checkpoint, in a way that
// the leases do not show.
func (r *recovery) isReloaded(earlier dbCheckpoint) bool {
	return earlier.adopted || earlier.Home == r.lease.home && earlier.Table != 0 && earlier.Table != r.checkpoint.Table
}

// hasAllWrites reports whether the database still has every transaction that it had at the earlier checkpoint.
func (r *recovery) hasAllWrites(earlier dbCheckpoint) bool {
	l := r.lease
	if r.isReloaded(earlier) {
		return false
	}
	if earlier.Home != l.home {
		// A copy has replaced the original. It is complete if it was made after the last relay had released its lease.
		// The adoption itself has raised the epoch by one.
		return !l.inherited && l.epoch > earlier.Epoch+1
	}
	return l.position.Load().follows(earlier.Database) && l.continues(earlier)
}

// continues reports whether the database had the checkpoint's lease, or a later one, when l was taken.
func (l *lease) continues(earlier dbCheckpoint) bool {
	return l.epoch > earlier.Epoch && (l.previousEnd == nil || !l.previousEnd.Before(earlier.Database.Lease))
}

// loadCheckpoint returns the checkpoint and the outcomes durable that holds it. outcomes is nil without a checkpoint.
// After a data-only restore the outbox has a new source id, and the checkpoint is under the one that it has adopted.
func (r *recovery) loadCheckpoint(ctx context.Context) (m dbCheckpoint, outcomes *jetstream.ConsumerInfo, err error) {
	for _, source := range r.sourceIDs() {
		m, outcomes, err = r.loadCheckpointOf(ctx, source)
		if err != nil || outcomes != nil {
			m.adopted = source != r.sourceID
			break
		}
	}
	return m, outcomes, err
}

func (r *recovery) loadCheckpointOf(ctx context.Context, source string) (m dbCheckpoint, outcomes *jetstream.ConsumerInfo, err error) {
	durable, err := r.m.JetStream().Consumer(ctx, r.m.Names.OutcomesStream(), r.m.Names.OutcomesDurable(source))
	if errors.Is(err, jetstream.ErrConsumerNotFound) {
		return m, nil, nil
	}
	if err != nil {
		return m, nil, fmt.Errorf("look up durable %s: %w", r.m.Names.OutcomesDurable(source), err)
	}
	text := durable.CachedInfo().Config.Metadata[checkpointKey]
	if text == "" {
		return m, nil, nil // the durable has no checkpoint
	}
	if err := json.Unmarshal([]byte(text), &m); err != nil {
		return m, nil, fmt.Errorf("decode metadata %s of durable %s: %w", checkpointKey, r.m.Names.OutcomesDurable(source), err)
	}
	return m, durable.CachedInfo(), nil
}

// checkpointLoop stores the database's WAL position in NATS every checkpointInterval.
func (r *recovery) checkpointLoop(ctx context.Context) error {
	for range retry.Every(ctx, checkpointInterval) {
		_, err := r.bindOutcomes(ctx, r.sourceID)
		r.health.tasks.Note("checkpoint", err)
		if err != nil && ctx.Err() == nil {
			r.log.Debug().Err(err).Msg("cannot record the database's WAL position")
		}
	}
	return nil
}
