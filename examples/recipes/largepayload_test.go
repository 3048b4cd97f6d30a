package main

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/examples/recipes/largepayload"
	"jetmesh/mesh"
	"jetmesh/outbox/outboxtest"
)

func TestDocumentLastsAsLongAsItsEvent(t *testing.T) {
	t.Parallel()
	env := outboxtest.New(t, outboxtest.Config{})
	exec(t, env.Pool, largepayload.Table)
	document := make([]byte, 3<<20)
	rand.Read(document)
	publish := func() error {
		return env.Outbox.InTx(t.Context(), func(ctx context.Context, tx pgx.Tx) error {
			return largepayload.Publish(ctx, env.Outbox, tx, document)
		})
	}
	env.Handle(largepayload.Cleanup(env.Outbox)...)
	afterCleanup := func(when string, want int) {
		t.Helper()
		env.Advance(24 * time.Hour)
		env.Settle()
		if n := scan[int](t, env.Pool, `select count(*) from documents`); n != want {
			t.Fatalf("%s: %d documents, want %d", when, n, want)
		}
	}

	mend := failCommits(t, env, "mesh.topic_event")
	if publish() == nil || scan[int](t, env.Pool, `select count(*) from documents`) != 0 {
		t.Fatal("a failed commit must store no document")
	}
	mend()
	check(t, publish())
	afterCleanup("before anybody has subscribed", 1)

	var mended atomic.Bool
	env.Handle(largepayload.Archive(env.Pool, func(_ context.Context, _ string, body []byte) error {
		if !bytes.Equal(body, document) {
			t.Errorf("got %d other bytes", len(body))
		}
		if !mended.Load() {
			return mesh.Permanent(errors.New("the archive is full"))
		}
		return nil
	}))
	env.Settle()
	id := env.Copy(env.Published("")[0].ID, "archive")
	env.RequireExhausted(id, "the archive is full")

	// The two deletes stand for the relay's purges after the retentions.
	exec(t, env.Pool, `delete from mesh.topic_event`)
	afterCleanup("while a copy is exhausted", 1)
	mended.Store(true)
	env.Replay(id)
	env.Settle()
	env.RequireHandled(id)
	exec(t, env.Pool, `delete from mesh.outbox where consumer = 'archive'`)
	afterCleanup("after the purge", 0)
}
