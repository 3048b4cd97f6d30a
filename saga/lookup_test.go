//go:build full

package saga_test

import (
	"context"
	"errors"
	"testing"

	"github.com/prometheus/client_golang/prometheus"

	"jetmesh/mesh"
	"jetmesh/saga"
)

// What a compensation is given: the request and the result as they were persisted, or no result when the outcome is unknown. A system
// without a barrier is asked first.
func TestCompensationIsGivenWhatWasPersisted(t *testing.T) {
	t.Parallel()
	type request struct {
		Say    string
		Secret string `json:"-"`
	}
	worlds := map[bool]*world{false: newWorld(t), true: newWorld(t)}
	boom, away := errors.New("no answer"), errors.New("away")
	for _, c := range []struct {
		name    string
		forward error
		lookup  func() (answer, error)
		got     string // by Compensate
		told    string
	}{
		{"answered", nil, nil, "hello r", toldOriginal},
		{"unknown", boom, nil, "hello nil", toldOriginal},
		{"not applied", saga.NotApplied(boom), nil, "", toldOriginal},
		{"looked up: applied", boom, func() (answer, error) { return answer{"found"}, nil }, "hello found", toldOriginal},
		{"looked up: not applied", boom, func() (answer, error) { return answer{}, saga.NotApplied(boom) }, "", toldOriginal},
		{"looked up: nobody knows", boom, func() (answer, error) { return answer{}, away }, "", toldLeft},
		{"answered, not looked up", nil, func() (answer, error) { t.Error("an answered call was looked up"); return answer{}, nil }, "hello r", toldOriginal},
	} {
		for _, durable := range []bool{false, true} {
			w := worlds[durable]
			w.durable = durable
			var got string
			act := saga.Action[*order, request, answer]{
				Code: "say",
				Forward: func(_ context.Context, _ saga.Key, _ *order, r request) (answer, error) {
					if r.Secret != "s" {
						t.Error("Forward was not given the value itself")
					}
					return answer{"r"}, c.forward
				},
				Compensate: func(_ context.Context, _ saga.Key, r request, a *answer) error {
					got = r.Say + r.Secret + " nil"
					if a != nil {
						got = r.Say + r.Secret + " " + a.Ref
					}
					return nil
				},
				Retry: saga.Retry{Tries: 1},
			}
			if c.lookup != nil {
				act.Lookup = func(context.Context, saga.Key, request) (answer, error) { return c.lookup() }
			}
			reg := new(saga.Registry)
			saga.MustRegister(reg, act)
			o := w.order("rule")
			cmd := o.command()
			cmd.Logic = func(_ context.Context, o *order) error { o.Require(request{"hello", "s"}); return nil }
			err := saga.Execute(t.Context(), w.executor(func(cfg *saga.Config) { cfg.Registry = reg }), cmd)
			if got != c.got || told(err) != c.told {
				t.Errorf("%s, durable %v: compensated %q, want %q; told %v", c.name, durable, got, c.got, err)
			}
		}
	}
}

// A saga and its events have the caller's trace id, and the collectors of executor and relay fit one registry.
func TestSagaAppearsInTracesAndMetrics(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	x := w.executor()
	ctx := mesh.WithTraceID(t.Context(), "trace-7")
	o := w.order("", ok)
	if _, err := execute(ctx, x, o); err != nil {
		t.Fatal(err)
	}
	w.fail(undoFails)
	w.toTheEnd(x.Relay())
	page, err := saga.Operator{DB: w.pool}.List(ctx, saga.Filter{TraceID: "trace-7"}, 0, "")
	if err != nil || len(page.Items) != 1 || page.Items[0].Name != o.ID {
		t.Errorf("List = %+v, %v; want only the order's saga", page, err)
	}
	if id := query[string](w, `select trace_id from mesh.outbox where aggregate_id = $1`, o.ID); id != "trace-7" {
		t.Errorf("the event has trace id %s, want trace-7", id)
	}
	reg := prometheus.NewPedanticRegistry()
	reg.MustRegister(x.Collector())
	families, err := reg.Gather()
	if err != nil {
		t.Fatal(err)
	}
	got := map[string]float64{}
	for _, f := range families {
		for _, m := range f.GetMetric() {
			key := f.GetName()
			for _, l := range m.GetLabel() {
				key += " " + l.GetValue()
			}
			got[key] = m.GetCounter().GetValue() + m.GetGauge().GetValue()
		}
	}
	for key, want := range map[string]float64{
		"jetmesh_saga_up": 1, "jetmesh_saga_open dead": 1, "jetmesh_saga_open running": 0, "jetmesh_saga_orphans": 0,
		"jetmesh_saga_executions_total committed": 1, "jetmesh_saga_passes_total failed": 4, "jetmesh_saga_passes_total dead": 1,
		"jetmesh_saga_compensations_total relay get-thing failed": 5,
		// There before anything of the kind has happened.
		"jetmesh_saga_executions_total unknown": 0, "jetmesh_saga_passes_total lost": 0, "jetmesh_saga_compensations_total executor get-thing failed": 0,
	} {
		if v, told := got[key]; !told || v != want {
			t.Errorf("%s is %v, want %v; there are %v", key, got[key], want, got)
		}
	}
}
