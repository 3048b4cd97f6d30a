package readmodel

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"strconv"
	"time"

	"jetmesh/internal/engine/bounds"
	"jetmesh/internal/engine/consume"
	"jetmesh/internal/engine/subscribers"
	"jetmesh/internal/pg/anydriver"
	"jetmesh/internal/pg/readcommitted"
)

// A row is the read model's row.
type row struct {
	lastRun      int
	request      string
	registration subscribers.Subscriber // zero before the first reset
}

// rereadInterval bounds how long NATS can lack a run whose process died right after the commit.
const rereadInterval = time.Minute

// Sync implements consume.ReadModel. It mostly needs only NATS.
func (m *Model) Sync(ctx context.Context, mesh consume.ReadModelMesh) (err error) {
	known := m.synced.Load()
	defer func() {
		if err != nil && (known == nil || known.err != nil) {
			m.synced.CompareAndSwap(known, &synced{err: err})
		}
	}()
	list, err := mesh.Store.Get(ctx, m.Consumer)
	if err != nil {
		return err
	}
	s, readAt := list[0], m.readAt.Load()
	if s.Reset.ID != m.asked.ID {
		m.patience = firstPatience
	}
	m.asked = s.Reset
	if readAt == nil || time.Since(*readAt) > rereadInterval || known == nil || *known != (synced{run: s.Run, emptied: s.Marks.Emptied}) {
		if err := m.transact(ctx, mesh.Store, func(tx anydriver.Conn, _ func() error) (row, error) { return m.read(ctx, tx, s) }); err != nil {
			return err
		}
	}
	if lost := int(m.lost.Swap(0)); lost > s.Marks.Lost {
		return mesh.Store.Mark(ctx, m.Consumer, subscribers.Marks{Lost: lost})
	}
	return nil
}

// firstPatience is how long the first try waits for the handlers. No other handler starts meanwhile, so a try gives up
// and says why. Each further one waits twice as long.
const firstPatience = 30 * time.Second

// Reset implements consume.ReadModel. It stores a failure in the request, for the operator.
func (m *Model) Reset(ctx context.Context, mesh consume.ReadModelMesh) error {
	if !m.asked.IsOpen(mesh.Now()) {
		return nil
	}
	emptying, cancel := context.WithTimeout(ctx, m.asked.Until.Sub(mesh.Now()))
	defer cancel()
	err := m.transact(emptying, mesh.Store, func(tx anydriver.Conn, empty func() error) (row, error) { return m.reset(emptying, tx, mesh, empty) })
	if err == nil || ctx.Err() != nil {
		return err
	}
	text := bounds.Clip(err.Error(), 500)
	_, noting := mesh.Store.Update(ctx, []string{m.Consumer}, func(stored *subscribers.Subscriber) bool {
		changed := stored.Reset.ID == m.asked.ID && stored.Reset.Run == 0 && stored.Reset.Error != text
		if changed {
			stored.Reset.Error = text
		}
		return changed
	})
	return errors.Join(err, noting)
}

// transact commits a step, and then gives NATS what it lacks of the step's row.
func (m *Model) transact(ctx context.Context, store subscribers.Store, step func(tx anydriver.Conn, empty func() error) (row, error)) error {
	var r row
	m.readAt.Store(nil)
	err := m.Transact(ctx, func(tx anydriver.Conn, empty func() error) (err error) {
		// The emptying must see what the handlers commit while it waits for them.
		if _, err := tx.Exec(ctx, `set transaction isolation level read committed`); err != nil {
			return err
		}
		r, err = step(tx, empty)
		return err
	})
	if err != nil {
		return err
	}
	list, err := store.Update(ctx, []string{m.Consumer}, func(s *subscribers.Subscriber) (changed bool) {
		if r.request == "" {
			return false
		}
		changed = s.Merge(r.registration)
		if s.Reset.ID == r.request && s.Reset.Run == 0 {
			s.Reset.Run = r.registration.Run
			s.Reset.Error = ""
			changed = true
		}
		return changed
	})
	if err == nil {
		m.synced.Store(&synced{run: min(list[0].Run, r.lastRun), emptied: list[0].Marks.Emptied})
		m.readAt.Store(new(time.Now()))
	}
	return err
}

const (
	// A database without the row has a read model from before OnReset, or one that has moved here. It is taken as it is.
	insertRow = `insert into {{schema}}.read_model (consumer, run, last_run) values ($1, $2, $3) on conflict do nothing`
	raiseLast = `update {{schema}}.read_model set last_run = $2 where consumer = $1 and last_run < $2`
	selectRow = `select last_run, coalesce(request, ''), coalesce(registration, '{}')::text from {{schema}}.read_model where consumer = $1`

	// A process that freezes must not keep the lock.
	setTimeouts   = `select set_config('lock_timeout', $1, true), set_config('idle_in_transaction_session_timeout', '1min', true)`
	awaitHandlers = `select pg_advisory_xact_lock('{{schema}}.read_model'::regclass::oid::int, hashtext($1)), ` + readcommitted.DurableCommitSQL
	beginRun      = `update {{schema}}.read_model set run = $2, last_run = $2, request = $3, registration = $4::text::jsonb where consumer = $1`
)

// read returns the row, after it has learnt the subscriber's run.
func (m *Model) read(ctx context.Context, tx anydriver.Conn, s subscribers.Subscriber) (r row, err error) {
	if _, err := tx.Exec(ctx, m.Schema.SQL(insertRow), m.Consumer, s.Marks.Emptied, s.Run); err != nil {
		return r, err
	}
	if _, err := tx.Exec(ctx, m.Schema.SQL(raiseLast), m.Consumer, s.Run); err != nil {
		return r, err
	}
	var registration string
	if err := anydriver.QueryRow(ctx, tx, m.Schema.SQL(selectRow), []any{m.Consumer}, &r.lastRun, &r.request, &registration); err != nil {
		return r, err
	}
	return r, json.Unmarshal([]byte(registration), &r.registration)
}

// reset empties the read model and begins the next run, unless another process has done so for the request.
func (m *Model) reset(ctx context.Context, tx anydriver.Conn, mesh consume.ReadModelMesh, empty func() error) (row, error) {
	if err := mesh.CheckProcesses(ctx); err != nil { // one may have been rolled back since the request
		return row{}, err
	}
	if _, err := tx.Exec(ctx, setTimeouts, strconv.FormatInt(m.patience.Milliseconds(), 10)); err != nil {
		return row{}, err
	}
	if _, err := tx.Exec(ctx, m.Schema.SQL(awaitHandlers), m.Consumer); err != nil {
		m.patience = min(2*m.patience, time.Hour)
		return row{}, fmt.Errorf("wait for the handlers: %w", err)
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
	if err := empty(); err != nil {
		return r, fmt.Errorf("empty the read model: %w", err)
	}
	_, err = tx.Exec(ctx, m.Schema.SQL(beginRun), m.Consumer, next.Run, asked.ID, string(registration))
	return row{next.Run, asked.ID, next}, err
}
