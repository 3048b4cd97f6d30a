//go:build full

package flow_test

import (
	"bytes"
	"cmp"
	"crypto/rand"
	"encoding/json"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/rs/zerolog"

	"jetmesh/internal/flows/flowstate"
	"jetmesh/saga/flow"
)

func TestConvertThatRunsOnNewerDataStopsTheFlow(t *testing.T) {
	type noted struct {
		Amount int
		Note   string
	}
	type gifted struct {
		Amount int
		Gift   bool
	}
	converting := func(amount func(amount, cents int) int) func(json.RawMessage) (gifted, error) {
		return func(stored json.RawMessage) (gifted, error) {
			var old struct{ Amount, Cents int }
			err := json.Unmarshal(stored, &old)
			return gifted{Amount: amount(old.Amount, old.Cents)}, err
		}
	}
	w := newWorld(t)
	w.check(w.inTx(func(tx pgx.Tx) error { return paying[noted](w, nil).Start(t.Context(), tx, "A", noted{100, "n"}) }))
	_, stop := w.Handle(paying(w, converting(func(_, cents int) int { return cents })).Subscription())
	w.ship("A")
	if r := w.await("A", "dead shipped data_changed"); !strings.Contains(r.Error, `"Amount"`) {
		t.Errorf("got the error %q, want the field", r.Error)
	}
	stop()
	w.Handle(paying(w, converting(func(amount, cents int) int { return cmp.Or(cents, amount) })).Subscription())
	w.act("A", flowstate.ActionRetry)
	w.await("A", "done")
	w.wantEffects("A", "{100 false}")
}

func inTwoMonths(order) time.Time { return time.Now().AddDate(0, 2, 0) }

func TestCancelIsTooLateOnceAnUndoIsOlderThanTheBarrier(t *testing.T) {
	w, def := newWorld(t), define(chargeStep, flow.Sleep[order](0).Until(inTwoMonths))
	w.Handle(append(w.participants(), w.runner(def).Subscription())...)
	for id, age := range map[string]string{"young": "27 days", "old": "29 days"} {
		w.start(def, id, "book")
		w.await(id, "running sleep")
		w.exec(`update mesh.flow set progress = regexp_replace(progress::text, '"startedAt":"[^"]*"', '"startedAt":' || to_json(now() - $2::text::interval))::json
			where aggregate_id = $1`, id, age)
	}
	w.check(w.cancel(def, "young"))
	w.await("young", "undone")
	if err := w.cancel(def, "old"); !errors.Is(err, flow.ErrTooLate) || !strings.Contains(err.Error(), "BarrierRetention") {
		t.Fatalf("got %v, want ErrTooLate with the setting", err)
	}
	w.fire("old")
	w.await("old", "done")
}

func TestDeadlineBeyondTheBarrierIsLogged(t *testing.T) {
	w := newWorld(t)
	for _, c := range []struct {
		step flow.Step[order]
		want bool
	}{
		{chargeStep, false},
		{flow.Ask(charge, itemOf).Until(inTwoMonths), false}, // it has no undo
		{chargeStep.Until(inTwoMonths), true},
	} {
		var log bytes.Buffer
		def := define(c.step)
		def.Name = rand.Text() // a process warns once for each name
		ctx := zerolog.New(&log).WithContext(t.Context())
		w.check(w.inTx(func(tx pgx.Tx) error { return w.runner(def).Start(ctx, tx, "A", order{}) }))
		if strings.Contains(log.String(), "BarrierRetention") != c.want {
			t.Errorf("got the log %q, want a warning: %t", &log, c.want)
		}
	}
}
