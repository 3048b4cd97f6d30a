package readmodel

import (
	"context"
	"encoding/json"
	"time"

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

// transact commits a step, and then gives NATS what it lacks of the step's row.
func (m *Model) transact(ctx context.Context, store subscribers.Store, step func(tx anydriver.Conn, empty func() error) (row, error)) error {
	var r row
	m.readAt.Store(nil)
	err := m.Transact(ctx, func(tx anydriver.Conn, empty func() error) (err error) {
		// The emptying must see what the handlers commit while it waits for them.
		if _, err := tx.Exec(ctx, `set transaction isolation level read committed`); err != nil {
			return err
		}
		if _, err := tx.Exec(ctx, `select `+readcommitted.LimitIdleSQL); err != nil {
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
	// A database without the row has seen no reset. If NATS knows of one, [Model.Enter] finds it lost.
	insertRow = `insert into {{schema}}.read_model (consumer, run, last_run) values ($1, 0, $2) on conflict do nothing`
	raiseLast = `update {{schema}}.read_model set last_run = $2 where consumer = $1 and last_run < $2`
	selectRow = `select last_run, coalesce(request, ''), coalesce(registration, '{}')::text from {{schema}}.read_model where consumer = $1`
)

// read returns the row, after it has learnt the subscriber's run.
func (m *Model) read(ctx context.Context, tx anydriver.Conn, s subscribers.Subscriber) (r row, err error) {
	if _, err := tx.Exec(ctx, m.Schema.SQL(insertRow), m.Consumer, s.Run); err != nil {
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
