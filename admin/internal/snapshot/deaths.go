package snapshot

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/rs/zerolog"

	"jetmesh/admin/internal/bucket"
	"jetmesh/admin/internal/handler"
	"jetmesh/admin/notify"
	"jetmesh/internal/flows/flowstore"
	"jetmesh/internal/pg/pgoutage"
	"jetmesh/internal/pg/readcommitted"
	"jetmesh/internal/retry"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/saga"
)

// A DeathWatcher reports dead sagas and flows to the notifier. It polls tables, so it sees the sagas of every process. The admin
// servers of an outbox share a checkpoint, and the dedupe key merges concurrent reports.
type DeathWatcher struct {
	sagas    saga.Operator
	flows    flowstore.Store
	notifier *notify.Notifier
	Bucket   bucket.Bucket
	own      *bucket.OwnOutbox
	log      zerolog.Logger
}

// NewDeathWatcher returns a Watcher for this server's outbox.
func NewDeathWatcher(d *handler.Deps, log zerolog.Logger) *DeathWatcher {
	return &DeathWatcher{d.Sagas, d.Flows(), d.Notifier, bucket.New(d.Mesh), d.Outbox, log}
}

const (
	// DeathsKey, followed by an outbox's id, stores the time up to which that outbox's dead sagas were reported.
	// The key without an id is shared by all outboxes: an outbox without a checkpoint starts from it.
	DeathsKey    = "saga-deaths"
	pollInterval = 5 * time.Second // the shortest time between polls
	// overlap is how far each poll reaches back before the checkpoint, to catch transactions that commit late. It is
	// shorter than every dedupe window.
	overlap = 30 * time.Second
	// maxAge limits how long ago a saga may have died and still be reported, after a long time without an admin server.
	maxAge   = 24 * time.Hour
	pageSize = 1000
)

// Run polls once, and then after each snapshot that calls for it, until ctx ends. It repeats a failed poll.
func (d *DeathWatcher) Run(ctx context.Context, snapshots *Cache) error {
	failing := false
	for ctx.Err() == nil {
		switch err := d.Poll(ctx); {
		case err != nil && ctx.Err() == nil && !failing:
			failing = true
			pgoutage.Retry(d.log, d.sagas.DB, err).Msg("cannot send notifications of dead sagas; retrying")
		case err == nil && failing:
			failing = false
			d.log.Info().Msg("notifications of dead sagas have resumed")
		}
		retry.Sleep(ctx, pollInterval)
		if !failing {
			d.awaitWork(ctx, snapshots)
		}
	}
	return nil
}

// awaitWork returns once a snapshot cannot rule out a death, or the checkpoint is missing. Without a checkpoint, the
// next death would go unreported.
func (d *DeathWatcher) awaitWork(ctx context.Context, snapshots *Cache) {
	for {
		snap := snapshots.Next(ctx)
		if ctx.Err() != nil || !snap.IsCurrent(PostgresServer) || len(snap.DeadSagas.Items) > 0 || len(snap.Flows.Groups) > 0 {
			return
		}
		checkpoint, _, err := d.Load(ctx, DeathsKey+"."+snap.OwnID.Current())
		if err != nil || checkpoint.IsZero() {
			return
		}
	}
}

// Poll reports the sagas and flows that died since the last poll.
func (d *DeathWatcher) Poll(ctx context.Context) error {
	return errors.Join(d.pollSagas(ctx), d.pollFlows(ctx))
}

func (d *DeathWatcher) db() readcommitted.DB { return readcommitted.DB{Pool: d.sagas.DB} }

// pollSagas reports the sagas that died since the checkpoint. Deaths before the very first poll are not reported.
func (d *DeathWatcher) pollSagas(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, 2*pollInterval)
	defer cancel()
	shared, sharedRevision, err := d.Load(ctx, DeathsKey)
	if err != nil {
		return err
	}
	var now time.Time // the time by Postgres's clock, which also records when a saga died
	var home string
	schema := cmp.Or(d.sagas.Schema, outbox.DefaultSchema)
	query := schema.SQL(`select now(), {{schema}}.home()`)
	if err := d.db().QueryRow(ctx, query).Scan(&now, &home); err != nil {
		return fmt.Errorf("saga: ask Postgres for the time: %w", err)
	}
	own, err := d.own.Read(ctx)
	if err != nil {
		return err
	}
	key := DeathsKey + "." + own.Current()
	checkpoint, revision, err := d.Load(ctx, key)
	// Without a checkpoint, continue from the checkpoint of a former id, or from one whose key is the digest of this
	// database's home and schema.
	for _, earlier := range append(own.All()[1:], fmt.Sprintf("%x", sha256.Sum256([]byte(home+" "+string(schema))))) {
		if err == nil && checkpoint.IsZero() {
			checkpoint, _, err = d.Load(ctx, DeathsKey+"."+earlier)
		}
	}
	if err != nil {
		return err
	}
	upTo := cmp.Or(shared, now)
	if !checkpoint.IsZero() {
		upTo, err = d.notifySince(ctx, checkpoint, now)
	}
	if upTo.After(checkpoint) || revision == 0 && !upTo.IsZero() {
		err = errors.Join(err, d.Store(ctx, key, upTo, revision))
	}
	if upTo.After(shared) {
		err = errors.Join(err, d.Store(ctx, DeathsKey, upTo, sharedRevision))
	}
	return err
}

// Load reads a checkpoint. It returns the zero time if none is stored.
func (d *DeathWatcher) Load(ctx context.Context, key string) (at time.Time, revision uint64, err error) {
	data, revision, found, err := d.Bucket.Get(ctx, key)
	if err != nil || !found {
		return at, revision, err
	}
	if err := json.Unmarshal(data, &at); err != nil {
		return at, 0, fmt.Errorf("admin: decode the checkpoint of dead saga notifications: %w", err)
	}
	return at, revision, nil
}

// notifySince reports the deaths since a checkpoint, and returns the new checkpoint. That lies after the last death,
// which would otherwise be reported again once its dedupe window ends.
func (d *DeathWatcher) notifySince(ctx context.Context, checkpoint, now time.Time) (time.Time, error) {
	from := checkpoint.Add(-overlap)
	if oldest := now.Add(-maxAge); from.Before(oldest) {
		from = oldest
	}
	for found := false; ; {
		dead, err := d.sagas.Died(ctx, from, pageSize)
		if err != nil {
			return checkpoint, err
		}
		for i := range dead {
			if err := d.notifier.NotifyPrograms(ctx, notificationOf(&dead[i])); err != nil {
				return checkpoint, err
			}
			if at := dead[i].SettledAt; at.After(checkpoint) {
				checkpoint = at
			}
		}
		found = found || len(dead) > 0
		if len(dead) < pageSize || !dead[len(dead)-1].SettledAt.After(from) {
			if found && now.After(checkpoint) {
				checkpoint = now
			}
			return checkpoint, nil
		}
		from = dead[len(dead)-1].SettledAt
	}
}

// Store writes a checkpoint, unless another server has changed it since revision.
func (d *DeathWatcher) Store(ctx context.Context, key string, at time.Time, revision uint64) error {
	data, err := json.Marshal(at.UTC())
	if err != nil {
		return fmt.Errorf("admin: encode the checkpoint of dead saga notifications: %w", err)
	}
	if _, err = d.Bucket.Put(ctx, key, data, revision, 0); errors.Is(err, mesh.ErrConflict) {
		return nil // another server has advanced the checkpoint
	}
	return err
}

// notificationOf puts the saga's epoch in the dedupe key, so that a saga that dies again after a replay is reported
// again.
func notificationOf(s *saga.Saga) notify.Notification {
	return notify.Notification{
		Source: notify.SourceSagaDead, Key: fmt.Sprintf("%s:%s:%s:%d", notify.SourceSagaDead, s.Name, s.ID, s.Epoch), At: s.SettledAt.UTC(),
		BusinessID: s.ID, Type: s.Name, AggregateType: "saga", AggregateID: s.ID, Status: s.Outcome, RetryCount: s.Attempts, MaxRetries: saga.MaxPasses,
		TraceID: s.TraceID, ErrorCode: "saga_dead", ErrorMessage: s.Cause,
	}
}
