package admin

import (
	"testing"
	"time"

	"github.com/rs/zerolog"

	"jetmesh/admin/client"
	"jetmesh/internal/testkit/meshtest"
	"jetmesh/mesh"
)

func TestRatesAreDifferencesOfMinutes(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	m, err := mesh.New(env.NC, mesh.Config{Logger: env.Log})
	if err != nil {
		t.Fatal(err)
	}
	a, err := New(Config{DB: env.Pool, Mesh: m, Logger: zerolog.Nop()})
	if err != nil {
		t.Fatal(err)
	}
	r := a.service.rates
	env.Run("rates", r.run)
	begin := time.Now().Add(-5 * time.Minute)
	for i, answered := range []uint64{100, 160, 10} { // the durable was made again in the third one
		seen := sight{at: begin.Add(time.Duration(i) * time.Minute)}
		seen.subscriptions = []mesh.SubscriptionState{
			{Name: "mail", Durable: &mesh.Durable{Subscription: "mail", Deliveries: answered, Pending: 3}}, {Name: "search", Durable: &mesh.Durable{Subscription: "search", Deliveries: uint64(i)}}, {Name: "removed"},
		}
		r.take(t.Context(), &seen)
		env.Write(meshtest.Event("mail"), meshtest.Event("mail"))
	}
	list := func(subscription string) []client.Rate {
		done, err := a.service.listRates(t.Context(), in[client.ListRatesParams, none]{Params: client.ListRatesParams{Subscription: subscription}})
		if err != nil {
			t.Fatal(err)
		}
		return done.Body.(client.RateList).Items
	}
	meshtest.Await(t, "all minutes to be known", func() bool { return len(list("")) == 2 })
	if all := list(""); all[0].Handled != 61 || all[0].Written != 2 || all[0].Lag != 3 || all[1].Handled != 1 {
		t.Errorf("in all %+v", all)
	}
	if mail := list("mail"); mail[0].Handled != 60 || mail[0].Written != 0 || mail[1].Handled != 0 {
		t.Errorf("mail has %+v", mail)
	}
}
