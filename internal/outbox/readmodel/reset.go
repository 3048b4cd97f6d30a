package readmodel

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"strconv"
	"sync"
	"time"

	"github.com/jackc/pgerrcode"

	"jetmesh/internal/engine/bus"
	"jetmesh/internal/engine/consume"
	"jetmesh/internal/engine/marks"
	"jetmesh/internal/engine/subscribers"
	"jetmesh/internal/message/bounds"
	"jetmesh/internal/pg/anydriver"
	"jetmesh/internal/pg/readcommitted"
	"jetmesh/internal/retry"
)

const (
	// firstPatience is how long the first try waits for the handlers. No other handler starts meanwhile, so a try gives
	// up and says why. Each further one waits twice as long.
	firstPatience = 30 * time.Second
	// lockPatience is how long the emptying waits for a lock. The read model's readers queue behind it meanwhile.
	lockPatience = 250 * time.Millisecond
	// blockedPause is how long all processes then leave the read model to its readers.
	blockedPause = 5 * time.Second
	// confirmTimeout bounds the request to NATS before the commit, for which the readers wait too.
	confirmTimeout = 3 * time.Second
)

var (
	errEmptying = errors.New("empty the read model")
	errBlocked  = errors.New("another transaction uses the read model, such as a report or pg_dump")
	errNoTurn   = errors.New("the request has ended, or another process carries it out")
)

// Reset implements consume.ReadModel. It stores a failure in the request, for the operator.
func (m *Model) Reset(ctx context.Context, mesh consume.ReadModelMesh) error {
	m.warnOfOtherDatabase(ctx, mesh.Log)
	if !m.asked.IsOpen(mesh.Now()) || m.asked.Blocked && mesh.Now().Sub(m.asked.FailedAt) < blockedPause {
		return nil
	}
	emptied, err := m.try(ctx, mesh)
	switch {
	case err == nil && emptied: // the rebuild brings back what a restore has lost
		return mesh.Marks.NoteRefill(ctx, marks.Refill{Reader: m.Consumer, To: mesh.Now().UTC()})
	case err == nil, errors.Is(err, errNoTurn):
		return nil
	case ctx.Err() != nil, bus.Unreachable(err) && !errors.Is(err, errEmptying): // an election in NATS needs no operator
		return err
	}
	return errors.Join(err, m.noteFailure(ctx, mesh, err))
}

// try runs the emptying's transaction, until the request expires or is cancelled.
func (m *Model) try(ctx context.Context, mesh consume.ReadModelMesh) (emptied bool, err error) {
	var watching sync.WaitGroup
	defer watching.Wait()
	ctx, cancel := context.WithTimeout(ctx, m.asked.Until.Sub(mesh.Now()))
	defer cancel()
	watching.Go(func() {
		for range retry.Every(ctx, time.Second) {
			if list, err := mesh.Store.Get(ctx, m.Consumer); err == nil && m.wasWithdrawn(list[0].Reset) {
				cancel()
			}
		}
	})
	if err := m.checkDatabases(ctx); err != nil {
		return false, err
	}
	err = m.transact(ctx, mesh.Store, func(tx anydriver.Conn, empty func() error) (row, error) {
		r, err := m.reset(ctx, tx, mesh, empty)
		emptied = r.request == m.asked.ID
		return r, err
	})
	return emptied, err
}

// wasWithdrawn reports whether an operator has cancelled or replaced the request, given the stored one.
func (m *Model) wasWithdrawn(stored subscribers.Reset) bool {
	return stored.IsCancelled() || stored.ID != "" && stored.ID != m.asked.ID
}

func (m *Model) noteFailure(ctx context.Context, mesh consume.ReadModelMesh, failure error) error {
	text := bounds.Clip(failure.Error(), 500)
	_, err := mesh.Store.Update(ctx, []string{m.Consumer}, func(s *subscribers.Subscriber) bool {
		r := &s.Reset
		known := r.Error == text && mesh.Now().Sub(r.FailedAt) < blockedPause
		if known || r.ID != m.asked.ID || r.Run > 0 || r.IsCancelled() {
			return false
		}
		r.Error = text
		r.FailedAt = mesh.Now().UTC()
		r.Blocked = errors.Is(failure, errBlocked)
		return true
	})
	return err
}

const (
	// One process tries at a time. If they queued, their waits for a lock would add up.
	takeTurn      = `select pg_try_advisory_xact_lock('{{schema}}.read_model'::regclass::oid::int, hashtext($1::text || ' reset'))`
	awaitHandlers = `select pg_advisory_xact_lock('{{schema}}.read_model'::regclass::oid::int, hashtext($1)), ` + readcommitted.DurableCommitSQL
	// Postgres cancels an autovacuum only for a statement that has waited for deadlock_timeout.
	outwaitVacuum = `select set_config('lock_timeout', (setting::int + 250)::text, true) from pg_settings
		where name = 'deadlock_timeout' and exists (select from pg_stat_progress_vacuum where datname = current_database())`
	beginRun = `update {{schema}}.read_model set run = $2, last_run = $2, request = $3, registration = $4::text::jsonb where consumer = $1`
)

func setLockTimeout(ctx context.Context, tx anydriver.Conn, d time.Duration) error {
	_, err := tx.Exec(ctx, `select set_config('lock_timeout', $1, true)`, strconv.FormatInt(d.Milliseconds(), 10))
	return err
}

// reset empties the read model and begins the next run, unless another process has done so for the request.
func (m *Model) reset(ctx context.Context, tx anydriver.Conn, mesh consume.ReadModelMesh, empty func() error) (row, error) {
	if err := mesh.CheckProcesses(ctx); err != nil { // one may have been rolled back since the request
		return row{}, err
	}
	if err := m.stopHandlers(ctx, tx); err != nil {
		return row{}, err
	}
	list, err := mesh.Store.Get(ctx, m.Consumer) // the wait may have outlasted the request
	if err != nil {
		return row{}, err
	}
	asked := list[0].Reset
	r, err := m.read(ctx, tx, list[0])
	if err != nil || !asked.IsOpen(mesh.Now()) || asked.ID == r.request {
		return r, err
	}
	next := subscribers.Subscriber{Consumer: m.Consumer, Topics: maps.Clone(r.registration.Topics)}
	next.Merge(list[0])
	next.Restart(max(r.lastRun, asked.After)+1, asked.Start, mesh.Now())
	next.Marks = subscribers.Marks{Emptied: next.Run}
	registration, err := json.Marshal(next)
	if err != nil {
		return r, err
	}
	if err := setLockTimeout(ctx, tx, lockPatience); err != nil {
		return r, err
	}
	if _, err := tx.Exec(ctx, outwaitVacuum); err != nil {
		return r, err
	}
	err = m.emptyAllRows(ctx, tx, empty)
	if anydriver.SQLState(err) == pgerrcode.LockNotAvailable {
		return r, fmt.Errorf("%w: %w", errBlocked, err)
	}
	if err != nil {
		return r, fmt.Errorf("%w: %w", errEmptying, err)
	}
	if _, err := tx.Exec(ctx, m.Schema.SQL(beginRun), m.Consumer, next.Run, asked.ID, string(registration)); err != nil {
		return r, err
	}
	return row{next.Run, asked.ID, next}, m.confirm(ctx, mesh, asked.ID)
}

// emptyAllRows calls empty so that a statement fails if row-level security would hide rows from it. Those rows would
// stay, and count twice.
func (m *Model) emptyAllRows(ctx context.Context, tx anydriver.Conn, empty func() error) error {
	if _, err := tx.Exec(ctx, `set local row_security = off`); err != nil {
		return err
	}
	err := empty()
	if anydriver.SQLState(err) == pgerrcode.InsufficientPrivilege {
		return fmt.Errorf("%w; OnReset must reach all rows: under row-level security use truncate, and grant it", err)
	}
	if err != nil {
		return err
	}
	_, err = tx.Exec(ctx, `set local row_security to default`)
	return err
}

// stopHandlers waits for the running handlers, and keeps others from starting until tx ends.
func (m *Model) stopHandlers(ctx context.Context, tx anydriver.Conn) error {
	var hasTurn bool
	if err := anydriver.QueryRow(ctx, tx, m.Schema.SQL(takeTurn), []any{m.Consumer}, &hasTurn); err != nil {
		return err
	}
	if !hasTurn {
		return errNoTurn
	}
	if err := setLockTimeout(ctx, tx, m.patience); err != nil {
		return err
	}
	if _, err := tx.Exec(ctx, m.Schema.SQL(awaitHandlers), m.Consumer); err != nil {
		m.patience = min(2*m.patience, time.Hour)
		return fmt.Errorf("wait for the handlers: %w", err)
	}
	return nil
}

// confirm is the last step before the commit. Its compare-and-set decides a race with an operator who cancels.
func (m *Model) confirm(ctx context.Context, mesh consume.ReadModelMesh, request string) error {
	ctx, cancel := context.WithTimeout(ctx, confirmTimeout)
	defer cancel()
	var open bool
	_, err := mesh.Store.Update(ctx, []string{m.Consumer}, func(s *subscribers.Subscriber) bool {
		open = s.Reset.ID == request && s.Reset.IsOpen(mesh.Now())
		s.Reset.Committing = true
		return open
	})
	if err == nil && !open {
		return errNoTurn
	}
	return err
}
