//go:build full

package overview

import (
	"testing"
	"time"

	"jetmesh/admin/client"
	"jetmesh/admin/internal/bucket"
	"jetmesh/admin/internal/handler"
	"jetmesh/admin/internal/snapshot"
	"jetmesh/internal/engine"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/internal/natsx/roster"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// newRateHandlers returns handlers that can record and list rates, and nothing else.
func newRateHandlers(t *testing.T, env *meshtest.Env) *Handlers {
	t.Helper()
	m, err := mesh.New(env.NC, mesh.Config{Logger: env.Log})
	if err != nil {
		t.Fatal(err)
	}
	d := &handler.Deps{
		DB: env.Pool, Schema: outbox.DefaultSchema, Outbox: bucket.NewOwnOutbox(env.Pool, outbox.DefaultSchema),
		Mesh: m, Failures: engine.NewView(m), Bucket: bucket.New(m),
	}
	return &Handlers{Deps: d, rates: newRates(d, env.Log)}
}

// snapshotAt reads what the rates take from Postgres.
func snapshotAt(t *testing.T, s *Handlers, at time.Time) *snapshot.Snapshot {
	t.Helper()
	id, err := s.Outbox.Read(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	snap := &snapshot.Snapshot{At: at, OwnID: id}
	if err := s.DB.QueryRow(t.Context(), `select coalesce(max(seq), 0) from mesh.outbox`).Scan(&snap.LastSeq); err != nil {
		t.Fatal(err)
	}
	return snap
}

func TestRatesAreDifferencesOfMinutes(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	s := newRateHandlers(t, env)
	r := s.rates
	env.Run("rates", r.run)
	begin := time.Now().Add(-5 * time.Minute)
	for i, handled := range []int64{100, 160, 160} {
		report(t, r.handled, begin, time.Hour, roster.SubscriptionInfo{Name: "mail", Handled: handled}, roster.SubscriptionInfo{Name: "search", Handled: int64(i)})
		seen := snapshotAt(t, s, begin.Add(time.Duration(i)*time.Minute))
		seen.Subscriptions = []meshtype.SubscriptionState{
			{Name: "mail", Durable: &meshtype.Durable{Subscription: "mail", Pending: 3}}, {Name: "search", Durable: &meshtype.Durable{Subscription: "search"}}, {Name: "removed"},
		}
		r.record(t.Context(), seen)
		env.Write(meshtest.Event("mail"), meshtest.Event("mail"))
	}
	list := func(subscription string) []client.Rate {
		done, err := s.ListRates(t.Context(), handler.In[client.ListRatesParams, handler.None]{Params: client.ListRatesParams{Subscription: subscription}})
		if err != nil {
			t.Fatal(err)
		}
		return done.Body.(client.RateList).Items
	}
	meshtest.Await(t, "all minutes to be known", func() bool { return len(list("")) == 2 })
	if all := list(""); all[0].Handled != 61 || all[0].Written != 2 || all[0].Lag != 3 || all[1].Handled != 1 {
		t.Errorf("in all %+v; want Handled 61, Written 2 and Lag 3, then Handled 1", all)
	}
	if mail := list("mail"); mail[0].Handled != 60 || mail[0].Written != 0 || mail[1].Handled != 0 {
		t.Errorf("mail has %+v; want Handled 60 and Written 0, then Handled 0", mail)
	}
}

func TestRatesCountTheEventsOfTheOwnOutbox(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	envs := []*meshtest.Env{env, meshtest.On(t, pgtest.Pool(t, meshtest.Migrate), env.NC)}
	begin := time.Now().Add(-5 * time.Minute)
	for n, env := range envs {
		s := newRateHandlers(t, env)
		env.Run("rates", s.rates.run)
		for i := range 2 {
			s.rates.record(t.Context(), snapshotAt(t, s, begin.Add(time.Duration(i)*time.Minute)))
			for range n + 1 {
				env.Write(meshtest.Event("mail"))
			}
		}
		meshtest.Await(t, "the outbox's own rate", func() bool {
			done, err := s.ListRates(t.Context(), handler.In[client.ListRatesParams, handler.None]{})
			return err == nil && len(done.Body.(client.RateList).Items) == 1 && done.Body.(client.RateList).Items[0].Written == n+1
		})
	}
}
