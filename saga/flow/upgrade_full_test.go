//go:build full

package flow_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/rs/zerolog"

	"jetmesh/internal/flows/flowstate"
	"jetmesh/internal/lab/testkit/logtest"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/outbox"
	"jetmesh/saga/flow"
)

type (
	inEuros struct{ Price float64 }
	inCents struct{ Price int64 }
)

// versioned returns a runner whose flows wait for two parcels, and end with their data as an effect.
func versioned[S any](w *world, version int, upgrade func(int, json.RawMessage) (S, error)) flow.Runner[S, pgx.Tx] {
	r := flow.New(outbox.New(w.Pool), flow.Definition[S]{Name: "order", MaxAttempts: 1, Version: version, Upgrade: upgrade,
		Steps: []flow.Step[S]{flow.Await[S](shipped).Named("first"), flow.Await[S](shipped).Named("second")}})
	r.Done = func(ctx context.Context, tx pgx.Tx, f flow.Flow[S]) error {
		return effect(ctx, tx, f.ID, fmt.Sprint(f.Data))
	}
	return r
}

func toCents(from int, stored json.RawMessage) (inCents, error) {
	var old inEuros
	if err := json.Unmarshal(stored, &old); err != nil || from != 0 {
		return inCents{}, fmt.Errorf("version %d: %w", from, err)
	}
	return inCents{int64(math.Round(old.Price * 100))}, nil
}

func begin[S any](w *world, r flow.Runner[S, pgx.Tx], id string, data S) {
	w.t.Helper()
	w.check(w.inTx(func(tx pgx.Tx) error { return r.Start(w.Context(), tx, id, data) }))
}

func TestDataIsUpgradedOnceAndLeftAloneByOlderCode(t *testing.T) {
	w := newWorld(t)
	var log logtest.Log
	w.Log = zerolog.New(&log)
	euros, cents := versioned[inEuros](w, 0, nil), versioned(w, 1, toCents)
	prices := map[string]float64{"A": 19.99, "B": 20}
	for id, price := range prices {
		begin(w, euros, id, inEuros{price})
	}
	if f, err := cents.Get(t.Context(), "B"); f.Data.Price != 2000 || err != nil {
		t.Errorf("Get returned %+v, %v; want 2000 cents", f, err)
	}
	_, stop := w.Handle(cents.Subscription())
	for id := range prices {
		w.ship(id)
		w.await(id, "running second")
	}
	stop()

	_, stop = w.Handle(euros.Subscription())
	for id := range prices {
		w.ship(id)
		w.await(id, "running second newer_data")
	}
	meshtest.Await(t, "more attempts than MaxAttempts", func() bool {
		w.fire("A")
		return w.row("A").Attempts > 2
	})
	if r := w.await("A", "running second newer_data"); !strings.Contains(r.Error, "version 1") || !log.Has("a flow waits for newer code", r.ID) {
		t.Errorf("got the error %q and the log\n%s", r.Error, &log)
	}
	_, getErr := euros.Get(t.Context(), "A")
	updateErr := w.inTx(func(tx pgx.Tx) error { return euros.Update(t.Context(), tx, "A", func(*inEuros) {}) })
	if !errors.Is(getErr, flow.ErrNewerData) || !errors.Is(updateErr, flow.ErrNewerData) {
		t.Errorf("Get and Update returned %v and %v, want ErrNewerData", getErr, updateErr)
	}
	stop()

	w.Handle(cents.Subscription())
	for id, want := range map[string]string{"A": "{1999}", "B": "{2000}"} {
		w.fire(id)
		w.await(id, "done")
		w.wantEffects(id, want)
	}
}

func TestVersionedDataIsNotGuessedAt(t *testing.T) {
	type before struct{ Price, Removed int }
	type after struct{ Price, Added int }
	w := newWorld(t)
	begin(w, versioned[before](w, 1, nil), "A", before{5, 6})
	w.Handle(versioned[after](w, 1, nil).Subscription())
	w.ship("A")
	w.ship("A")
	w.await("A", "done")
	w.wantEffects("A", "{5 0}")
}

func TestFlowWithoutItsUpgradeStallsAndLogsThat(t *testing.T) {
	w := newWorld(t)
	var log logtest.Log
	w.Log = zerolog.New(&log)
	begin(w, versioned[inEuros](w, 0, nil), "A", inEuros{20})
	w.Handle(versioned[inCents](w, 1, nil).Subscription())
	w.ship("A")
	r := w.await("A", "dead first data_changed")
	if string(r.Data) != `{"Price":20}` || r.DataVersion != 0 || !log.Has(`"warn"`, "a flow has stalled", r.ID, "give it an Upgrade") {
		t.Errorf("got the data %s of version %d, and the log\n%s", r.Data, r.DataVersion, &log)
	}
}

func TestErasedFlowOfAnEarlierVersionCanBeRead(t *testing.T) {
	w := newWorld(t)
	begin(w, versioned(w, 1, toCents), "new", inCents{2000})
	w.act("new", flowstate.ActionErase)
	if f, err := versioned(w, 2, toCents).Get(t.Context(), "new"); f.Data.Price != 0 || err != nil {
		t.Errorf("Get returned %+v, %v for an erased flow", f, err)
	}
}
