//go:build full

package handlers

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"
	"go.opentelemetry.io/otel"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/trace"
	"go.opentelemetry.io/otel/trace/noop"

	"jetmesh/internal/engine/taps"
	"jetmesh/internal/lab/testkit/fixture"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/message/lineage"
	"jetmesh/internal/operator"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/saga/command"
)

// fourEvents returns a written and a published event for consumer leaf, and a scheduled one of each that is due.
func fourEvents(by string) (written, published []mesh.Event) {
	for _, notBefore := range []time.Time{{}, time.Unix(1, 0)} {
		e := mesh.Event{Type: "step.taken", AggregateType: "by", AggregateID: by, Payload: []byte("1"), NotBefore: notBefore}
		published = append(published, e)
		e.Consumer = "leaf"
		written = append(written, e)
	}
	return written, published
}

func TestEventsOfAHandlerRecordTheirCause(t *testing.T) {
	t.Parallel()
	for _, traced := range []bool{false, true} {
		t.Run(fmt.Sprint("OpenTelemetry ", traced), func(t *testing.T) {
			t.Parallel()
			env := meshtest.New(t)
			if traced {
				env.Mesh.TracerProvider = sdktrace.NewTracerProvider()
			}
			withPgx := func(ctx context.Context, tx pgx.Tx, d mesh.Delivery[[]byte]) error {
				written, published := fourEvents(d.Subscription)
				_, err1 := outbox.New(nil).Write(ctx, tx, written...)
				_, err2 := outbox.New(nil).Publish(ctx, tx, published...)
				return errors.Join(err1, err2)
			}
			withSQL := func(ctx context.Context, tx *sql.Tx, d mesh.Delivery[[]byte]) error {
				written, published := fourEvents(d.Subscription)
				_, err1 := outbox.NewSQL(nil).Write(ctx, tx, written[0])
				_, err2 := outbox.NewSQL(nil).Write(ctx, tx, written[1])
				_, err3 := outbox.NewSQL(nil).Publish(ctx, tx, published...)
				return errors.Join(err1, err2, err3)
			}
			tap := mesh.Tap("audit", outbox.Handle(outbox.New(env.Pool), mesh.RawRoute("pgx", mesh.AnyType), withPgx))
			env.Handle(tap, outbox.Handle(outbox.New(env.Pool), mesh.RawRoute("pgx", mesh.AnyType), withPgx),
				outbox.Handle(outbox.NewSQL((&fixture.SQLDriver{Name: "pq"}).On(t, env)), mesh.RawRoute("sql", mesh.AnyType), withSQL),
				outbox.Handle(outbox.New(env.Pool), mesh.Topic[[]byte]{Type: "step.taken", Codec: mesh.Raw}.Subscriber("leaf", mesh.FromOldest), func(ctx context.Context, _ pgx.Tx, d mesh.Delivery[[]byte]) error {
					delete(d.Headers, mesh.PublishedIDHeader)
					if state := trace.SpanContextFromContext(ctx).TraceState(); len(d.Headers) > 0 || d.TraceState != "" || state.Len() > 0 {
						t.Errorf("a handler got headers %v and the trace states %q and %q, want none", d.Headers, d.TraceState, state)
					}
					return nil
				}))
			env.Relay(outbox.RelayConfig{})
			first := env.Write(meshtest.Event("pgx"), meshtest.Event("sql"))
			env.AwaitCount(outbox.StatusDispatched, 3+3*4)
			want := map[string]lineage.Cause{"pgx": {ID: first[0].Row.ID}, "audit": {ID: taps.CopyID(uuid.MustParse(first[0].Row.ID), "audit-on-pgx").String()}, "sql": {ID: first[1].Row.ID}}
			page, err := operator.DefaultSchema.List(t.Context(), env.Pool, operator.Filter{Consumer: "leaf", TraceID: first[0].Row.TraceID}, 0, "")
			if err != nil || len(page.Items) != 3*4 {
				t.Fatalf("the trace has %d further events (%v), want 12", len(page.Items), err)
			}
			for _, r := range page.Items {
				if got, _ := lineage.Split(r.TraceState); got != want[r.AggregateID] || (r.TraceParent != "") != traced {
					t.Errorf("an event of %s has cause %v and traceparent %q, want cause %v", r.AggregateID, got, r.TraceParent, want[r.AggregateID])
				}
			}
		})
	}
}

// The test is not parallel, because it sets the global provider.
func TestEventsOfATransactionShareATraceID(t *testing.T) {
	env := meshtest.New(t)
	ctx, db := t.Context(), (&fixture.SQLDriver{Name: "pgx"}).On(t, env)
	must := func(w []outbox.Written, err error) []outbox.Written {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		return w
	}
	withPgx := func(tx pgx.Tx) (all []outbox.Written) {
		written, published := fourEvents("request")
		all = append(must(outbox.New(nil).Write(ctx, tx, written...)), must(outbox.New(nil).Publish(ctx, tx, published...))...)
		e, err := command.Write(ctx, outbox.New(nil), tx, command.Command{Consumer: "mall", Type: "refund", AggregateType: "order", AggregateID: "1", Payload: []byte("1")})
		must(nil, err)
		if e.Command.TraceID != all[0].Row.TraceID {
			t.Errorf("the command has trace id %s, want %s", e.Command.TraceID, all[0].Row.TraceID)
		}
		return all
	}
	ways := map[string]func() (all []outbox.Written){
		"InTx": func() (all []outbox.Written) {
			must(nil, outbox.New(env.Pool).InTx(ctx, func(_ context.Context, tx pgx.Tx) error {
				all = withPgx(tx)
				return pgx.BeginFunc(ctx, tx, func(savepoint pgx.Tx) error { all = append(all, withPgx(savepoint)...); return nil })
			}))
			return all
		},
		"pgx": func() (all []outbox.Written) {
			must(nil, pgx.BeginFunc(ctx, env.Pool, func(tx pgx.Tx) error { all = withPgx(tx); return nil }))
			return all
		},
		"database/sql": func() []outbox.Written {
			tx, err := db.BeginTx(ctx, nil)
			must(nil, err)
			defer tx.Rollback()
			written, published := fourEvents("request")
			orm := outbox.NewORM(nil, func(tx fixture.BunLikeTx) outbox.SQLTx { return tx })
			return append(must(outbox.NewSQL(nil).Write(ctx, tx, written...)), must(orm.Publish(ctx, fixture.BunLikeTx{Tx: tx}, published...))...)
		},
	}
	seen := map[string]bool{}
	defer otel.SetTracerProvider(noop.NewTracerProvider())
	for _, traced := range []bool{false, true} {
		if traced {
			otel.SetTracerProvider(sdktrace.NewTracerProvider())
		}
		for name, way := range ways {
			all := way()
			id := all[0].Row.TraceID
			if seen[id] {
				t.Errorf("%s: trace id %s is that of an earlier transaction", name, id)
			}
			seen[id] = true
			for _, w := range all {
				if span, _ := w.Row.SpanContext(); w.Row.TraceID != id || traced && span.TraceID().String() != id {
					t.Errorf("%s: got trace id %s and traceparent %q, want trace %s", name, w.Row.TraceID, w.Row.TraceParent, id)
				}
			}
		}
	}
}
