//go:build unix

package drill

import (
	"slices"
	"testing"
	"time"

	"jetmesh/internal/lab/drill/workload"
)

func TestOracleJudgesTheReceiversLedger(t *testing.T) {
	at := func(second int64) time.Time { return time.Unix(1_000+second, 0) }
	first, second := Webhook{"ordered-1", "first"}, Webhook{"ordered-1", "second"}
	overtaken := func(e *Evidence) {
		e.Webhooks[first] = Receipt{at(1), at(9), 1, at(9)}
		e.Webhooks[second] = Receipt{at(2), at(2), 2, at(10)}
	}
	repeated := func(e *Evidence) { e.Webhooks[first] = Receipt{at(1), at(1), 2, at(9)} }
	for name, c := range map[string]struct {
		change func(*Evidence)
		want   []string
	}{
		"all well":           {func(*Evidence) {}, nil},
		"lost":               {func(e *Evidence) { delete(e.Webhooks, first) }, []string{"webhook"}},
		"only refused":       {func(e *Evidence) { e.Webhooks[second] = Receipt{Arrived: at(2)} }, []string{"webhook"}},
		"ten minutes":        {func(e *Evidence) { e.Webhooks[second] = Receipt{at(605), at(605), 1, at(605)} }, []string{"webhook-late"}},
		"overtaken":          {overtaken, []string{"webhook-order"}},
		"lost by NATS":       {func(e *Evidence) { overtaken(e); e.HookOutages = []span{{at(1), at(8)}} }, nil},
		"ends on an old one": {func(e *Evidence) { repeated(e); e.HookOutages = []span{{at(1), at(8)}} }, []string{"webhook-end"}},
		"an earlier wipe":    {func(e *Evidence) { overtaken(e); e.HookOutages = []span{{at(-9), at(-1)}} }, []string{"webhook-order"}},
		"wrong endpoint":     {func(e *Evidence) { e.Webhooks[Webhook{"plain", "first"}] = Receipt{at(1), at(1), 1, at(1)} }, []string{"phantom"}},
	} {
		e := Evidence{Webhooks: map[Webhook]Receipt{}}
		for i, id := range []string{"first", "second"} {
			n := int64(i + 1)
			e.Orders = append(e.Orders, Order{EventID: id, Consumer: workload.Ordered, Aggregate: "a", N: n})
			e.Rows = append(e.Rows, Row{EventID: id, Status: "dispatched", CreatedAt: at(0)})
			e.Webhooks[Webhook{"ordered-1", id}] = Receipt{at(n), at(n), 1, at(n)}
			e.Webhooks[Webhook{"ordered-2", id}] = Receipt{at(n), at(n), 2, at(n)}
		}
		c.change(&e)
		o := newOracle(e)
		o.checkWebhooks()
		var got []string
		for _, f := range o.findings {
			got = append(got, f.Rule)
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: got %v, want findings of the rules %v", name, o.findings, c.want)
		}
	}
}
