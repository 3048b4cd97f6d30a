//go:build full

package consoletest

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

func TestSagaRowsNameTheirOrder(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	shop := env.Shop()
	withID, traced, ambiguous := shop.Sell(t.Context(), "place-order"), shop.Sell(t.Context(), "place-order"), shop.Sell(t.Context(), "place-order")
	for _, saga := range [][]any{{withID, "O-1", "first"}, {traced, nil, "second"}, {ambiguous, nil, "third"}} {
		if _, err := env.Pool.Exec(t.Context(), `update mesh.saga set request_id = $2, trace_id = $3 where id = $1`, saga...); err != nil {
			t.Fatal(err)
		}
	}
	for i, trace := range []string{"first", "second", "third", "third"} {
		e := receipt(i+1, 1)
		e.TraceID = trace
		env.Write(e)
	}
	b := newTab(t, serve(t, env).base, desk)
	b.open("/sagas")
	for _, subject := range []string{"O-1", "O-70002", "…" + ambiguous[len(ambiguous)-6:]} {
		b.sees("place-order " + subject + " undoing")
	}
	b.open("/sagas/" + withID)
	b.sees("place-order O-1 started")
}

func TestPayloadIsOnTheFirstScreen(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	sub := mesh.Handle(mesh.RawRoute("mail", mesh.AnyType), (&mailServer{}).send)
	sub.Backoff = mesh.Backoff{Base: time.Millisecond, Cap: time.Millisecond}
	env.Handle(sub)
	env.Relay(outbox.RelayConfig{})
	e := receipt(1, 15)
	e.Payload = fmt.Appendf(nil, `{"lines":[%s{}]}`, strings.Repeat(`{"sku":"A-1","count":2},`, 15))
	id := env.Write(e)[0].Row.ID
	meshtest.Await(t, "the last attempt", func() bool { row, _ := env.Row(id); return row.RetryCount >= 15 })
	base := serve(t, env).base
	for _, s := range []screen{desk, phone} {
		b := newTab(t, base, s)
		for _, page := range []string{"/dead-letters/1", "/events/" + id} {
			b.open(page)
			b.sees("A-1")
			box := eval[[]int64](b, `(({ top, height }) => [top, height].map(Math.round))(document.querySelector('.json').getBoundingClientRect())`)
			if box[0] > s.height*3/4 || box[1] > s.height/2 {
				t.Errorf("%s at a width of %d: the payload begins at %d px, and is %d px high", page, s.width, box[0], box[1])
			}
		}
	}
}
