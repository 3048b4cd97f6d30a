package readmodel

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"jetmesh/internal/engine/handlerdb"
	"jetmesh/internal/engine/invoke"
	"jetmesh/internal/engine/subscribers"
	"jetmesh/internal/outbox/store"
	"jetmesh/internal/pg/anydriver"
	"jetmesh/mesh"
)

// A Model is one consumer's read model. It implements consume.ReadModel.
type Model struct {
	Consumer string
	Schema   store.Schema
	Database Database // of Transact
	// Transact runs fn in a transaction of the read model's database. empty calls the user's function in it.
	Transact func(ctx context.Context, fn func(tx anydriver.Conn, empty func() error) error) error

	handlers sync.Map // the handlers' Databases, by their Identity

	synced atomic.Pointer[synced]
	lost   atomic.Int64              // the run whose emptying a handler has found missing; Sync tells the operators
	readAt atomic.Pointer[time.Time] // when NATS was last given the row; nil if the row may have changed since

	// Only the goroutine that syncs uses these.
	asked    subscribers.Reset
	patience time.Duration // how long the next try waits for the handlers
	checked  bool          // the databases were compared
}

// synced is the result of the latest sync that has succeeded, or else the error of the latest try.
type synced struct {
	run, emptied int // as NATS has them
	err          error
}

// Guard makes the handler that uses db call [Model.Enter].
func (m *Model) Guard(db handlerdb.Database) {
	handler := db.(Database)
	handler.SetReadModel(m)
	m.handlers.Store(handler.Identity(), handler)
}

// Superseded is what the delivery log says of an event that its run does not take. It is stored, and a wait
// for the event looks for it.
const Superseded = "the handler was not called: this copy is from before a reset"

// A Run is the read model's present run.
type Run int

// Takes reports whether an event has an effect in the run.
func (r Run) Takes(e *mesh.Event) bool {
	if r == 0 {
		return true
	}
	run, isCopy := subscribers.RunOf(e)
	return !isCopy || run >= int(r)
}

// Known returns the run as of the latest sync, for an event that needs no transaction. m may be nil.
func (m *Model) Known() Run {
	if m == nil || m.synced.Load() == nil {
		return 0
	}
	return Run(m.synced.Load().emptied)
}

// Enter returns the run, which lasts until tx ends. Its error postpones the event if the read model is not ready. m may
// be nil.
func (m *Model) Enter(ctx context.Context, tx anydriver.Conn) (Run, error) {
	if m == nil {
		return 0, nil
	}
	known := m.synced.Load()
	if known == nil {
		known = &synced{err: errors.New("the process has just started")}
	}
	if known.err != nil {
		return 0, mesh.Postpone(2*time.Second, invoke.Fault{Err: fmt.Errorf("the run of read model %s is not known: %w", m.Consumer, known.err)})
	}
	var run int
	switch err := anydriver.QueryRow(ctx, tx, m.Schema.SQL(`select coalesce({{schema}}.read_model_run($1), -1)`), []any{m.Consumer}, &run); {
	case err != nil:
		return 0, fmt.Errorf("read the run of read model %s: %w", m.Consumer, err)
	case run < 0:
		return 0, mesh.Postpone(time.Second, fmt.Errorf("read model %s is being emptied", m.Consumer))
	case run > known.emptied:
		m.readAt.Store(nil)
	case run < known.emptied:
		m.lost.Store(int64(known.emptied))
		return 0, mesh.Postpone(30*time.Second, invoke.Fault{Err: fmt.Errorf("the database of read model %s has lost rebuild %d, as in a failover or a restore: "+
			"run `jetmesh topics rebuild %[1]s --from oldest --reset` again", m.Consumer, known.emptied)})
	}
	return Run(run), nil
}
