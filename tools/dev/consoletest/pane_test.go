//go:build full

package consoletest

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"jetmesh/internal/engine"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

func TestSubscribersChartSumsUpItsPeriod(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	env.Handle(mesh.Handle(mesh.RawRoute("mail", mesh.AnyType), (&mailServer{}).send))
	s := serve(t, env)
	m := s.admin.Service.Mesh
	bucket := engine.Documents{Mesh: m, Bucket: m.Names.AdminBucket()}
	now := time.Now().Unix() / 60
	store := func(ahead int, minute string) {
		meshtest.Await(t, "the bucket", func() bool {
			_, err := bucket.Put(t.Context(), fmt.Sprint("rate.", now+int64(ahead)), []byte(minute), 0, time.Hour)
			return err == nil || errors.Is(err, mesh.ErrConflict)
		})
	}
	// The next minutes are taken, and the chart's lie beyond them, so that this server adds none while the test runs.
	for ahead := 1; ahead <= 5; ahead++ {
		store(ahead, "unreadable")
	}
	for i, handled := range []int{0, 400, 6, 8} {
		store(30+i, fmt.Sprintf(`{"subs":{"mail":[0,0,%d]},"handled":{"mail":%d}}`, handled/10, handled))
	}
	b := newTab(t, s.base, phone)
	b.open("/subscriptions/mail")
	b.sees("414 handled, last 3 minutes 40 in NATS at most")
	if eval[bool](b, `document.querySelector('.chart h3').lastElementChild.getBoundingClientRect().right > %s`, phone.width) {
		t.Error("the chart's title is wider than the phone")
	}
}

func TestSaturatedSubscriberShowsItsBriefRuns(t *testing.T) {
	t.Parallel()
	meshtest.Jobs(t)
	env := meshtest.New(t)
	sub := mesh.Handle(mesh.RawRoute("mail", mesh.AnyType), func(context.Context, mesh.Delivery[[]byte]) error {
		time.Sleep(200 * time.Millisecond)
		return nil
	})
	sub.Concurrency = 2
	env.Handle(sub)
	env.Relay(outbox.RelayConfig{})
	env.Write(slices.Repeat([]mesh.Event{receipt(1, 1)}, 1500)...)
	b := newTab(t, serve(t, env).base, desk)
	b.open("/subscriptions/mail")
	b.sees("2 of 2 busy")
	b.sees("Running about 2")
}

var idsAndCommands = regexp.MustCompile(`[0-9a-f]{8}-[0-9a-f]{4}-|jetmesh events|pg_blocking_pids`)

// runShop runs subscriptions in the process shop-2.
func runShop(t *testing.T, env *meshtest.Env, subs ...mesh.Subscription) {
	m, err := mesh.New(env.NC, mesh.Config{Service: "shop", Instance: "shop-2", DrainTimeout: time.Second, Logger: env.Log})
	if err != nil {
		t.Fatal(err)
	}
	for _, sub := range subs {
		sub.Timeout = time.Hour
		m.Handle(sub)
	}
	env.Run("shop-2", engine.Of(m).Run)
	env.Relay(outbox.RelayConfig{})
}

func TestPaneNamesWhoHoldsThePool(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	cfg := env.Pool.Config()
	cfg.MaxConns = 2
	pool, err := pgxpool.NewWithConfig(t.Context(), cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(pool.Close)
	var holds atomic.Bool
	hold := func(name string) mesh.Subscription {
		return outbox.Handle(outbox.New(pool), mesh.RawRoute(name, mesh.AnyType), func(ctx context.Context, _ pgx.Tx, _ mesh.Delivery[[]byte]) error {
			holds.Store(true)
			<-ctx.Done()
			return ctx.Err()
		})
	}
	runShop(t, env, hold("billing"), hold("mail"))
	env.Write(meshtest.Event("billing"))
	meshtest.Await(t, "billing to take the connection", holds.Load)
	env.Write(meshtest.Event("mail"))
	b := newTab(t, serve(t, env).base, desk)
	b.open("/subscriptions/mail")
	b.sees("held by billing (1) in process shop-2")
}

//test:slow
func TestStalledSubscriberHasOneLineAboveItsButtons(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	sub := mesh.Handle(mesh.RawRoute("mail", mesh.AnyType), func(ctx context.Context, _ mesh.Delivery[[]byte]) error {
		<-ctx.Done()
		return ctx.Err()
	})
	sub.Concurrency = 2
	runShop(t, env, sub)
	for i := range 6 {
		env.Write(receipt(i+1, 1))
	}
	b := newTab(t, serve(t, env).base, desk)
	b.open("/subscriptions/mail")
	b.sees("Cancel and skip…")
	b.sees("stalled") // after 45 s
	b.sees("Long runs have held every slot for")
	above, _, _ := strings.Cut(eval[string](b, `document.querySelector('.pane').innerText`), "Cancel and retry…")
	if idsAndCommands.MatchString(above) || len(strings.Fields(above)) > 40 {
		t.Errorf("the first button follows:\n%s", above)
	}
	b.gone("Caught up in")
	b.press("Full diagnosis")
	b.sees("jetmesh events cancel")

	b.open("/")
	b.sees("mail is stalled")
	b.sees("Long runs have held every slot for")
	if problems := eval[string](b, `document.querySelector('.needs').innerText`); idsAndCommands.MatchString(problems) {
		t.Errorf("the overview says:\n%s", problems)
	}
}
