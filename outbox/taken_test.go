//go:build full

package outbox_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgerrcode"
	"github.com/jackc/pgx/v5/pgconn"

	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

func TestKeyOfAnotherAggregateIsTaken(t *testing.T) {
	eachWay(t, func(t *testing.T, w *way) {
		tx, later := w.begin(), time.Now().Add(time.Hour)
		send := func(events ...mesh.Event) ([]outbox.Written, error) {
			if events[0].Consumer == "" {
				return publishWith(t.Context(), tx, events...)
			}
			return tx.Write(t.Context(), outbox.DefaultSchema, events...)
		}
		for name, e := range map[string]mesh.Event{
			"written":             {Consumer: "bank", IdempotencyKey: "now"},
			"written for later":   {Consumer: "bank", IdempotencyKey: "later", NotBefore: later},
			"written with an id":  {Consumer: "bank", ID: uuid.NewString()},
			"published":           {IdempotencyKey: "now"},
			"published for later": {IdempotencyKey: "later", NotBefore: later},
		} {
			e.Type, e.AggregateType, e.AggregateID, e.Payload = "order.refunded", "order", "O-1", []byte("1")
			first, err := send(e)
			requireNoError(t, err)
			id := first[0].Row.ID

			repeat := e
			repeat.Payload = []byte("2")
			if again, err := send(repeat); err != nil || !again[0].Existed || !again[0].Differs {
				t.Errorf("%s, another payload: got %+v, %v; want the first event with Differs", name, again, err)
			}
			otherID, otherType, beside := e, e, e
			otherID.AggregateID = "O-2"
			otherType.AggregateType = "invoice"
			beside.ID, beside.IdempotencyKey = "", ""
			for _, other := range []mesh.Event{otherID, otherType} {
				got, err := send(other, beside)
				taken, ok := errors.AsType[*outbox.TakenError](err)
				if !ok || taken.Row.ID != id || !strings.Contains(err.Error(), id+" of another aggregate") {
					t.Fatalf("%s: got %v, want a TakenError that names event %s", name, err, id)
				}
				if !got[0].Existed || got[0].Row.ID != id || got[1].Existed {
					t.Errorf("%s: got %+v, want the first event and a new one", name, got)
				}
			}
		}
		requireNoError(t, tx.Commit())
		requireText(t, w.pool, `select concat_ws(' ', (select count(*) from mesh.outbox), (select count(*) from mesh.scheduled),
			(select count(*) from mesh.topic_event), (select count(*) from mesh.topic_scheduled))`, "6 3 3 3")
	})
}

func TestFunctionsRefuseTheKeyOfAnotherAggregate(t *testing.T) {
	t.Parallel()
	ctx, pool := t.Context(), pgtest.Pool(t, meshtest.Migrate)
	for i, call := range []string{
		`write('bank', 'refund', 'order', $1, $2::text, $3)`,
		`publish('refund', 'order', $1, $2::text, $3)`,
		`publish('refund', 'order', $1, $2::text, $3, not_before => now() + '1 h')`,
		`schedule(now() + '1 h', 'bank', 'refund', 'order', $1, $2::text, $3)`,
		`schedule(now() + '1 h', 'bank', 'refund', 'order', $1, $2::text::bytea, $3)`,
		`schedule(now() + '1 h', 'bank', 'refund', 'order', $1, $2::text::json, $3)`,
		`schedule(now() + '1 h', 'bank', 'refund', 'order', $1, $2::text::jsonb, $3)`,
	} {
		send := func(aggregate, payload string) (r writeResult, err error) {
			err = pool.QueryRow(ctx, `select mesh.`+call, aggregate, payload, fmt.Sprint("refund:", i)).Scan(&r)
			return r, err
		}
		first, err := send("O-1", "1")
		requireNoError(t, err)
		if again, err := send("O-1", "2"); err != nil || again != (writeResult{first.ID, true, true}) {
			t.Errorf("%s, another payload: got %+v, %v; want the first event with differs", call, again, err)
		}
		_, err = send("O-2", "1")
		if pg, ok := errors.AsType[*pgconn.PgError](err); !ok || pg.Code != pgerrcode.UniqueViolation || !strings.Contains(pg.Message, first.ID+" of another aggregate") {
			t.Errorf("%s: got %v, want a unique violation that names event %s", call, err, first.ID)
		}
	}
}
