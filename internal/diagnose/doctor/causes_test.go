//go:build full

package doctor_test

import (
	"context"
	"slices"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/devserver/natsd"
	"jetmesh/internal/diagnose/doctor"
	"jetmesh/internal/diagnose/subhealth"
	"jetmesh/internal/engine"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/natstest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/mesh"
)

func errorsOf(r doctor.Report) []doctor.Finding {
	return slices.DeleteFunc(r.Findings, func(f doctor.Finding) bool { return f.Level != doctor.Error })
}

func TestMissingNATSStandsAboveTheMissingRelay(t *testing.T) {
	t.Parallel()
	p := newPatient(t)
	p.server.Stop()
	r, _ := examine(t, p.cfg)
	if all := errorsOf(r); len(all) != 2 || all[0].Check != "nats.connection" || !strings.HasPrefix(all[1].Advice, "see nats.connection first") {
		t.Errorf("got %+v, want NATS, and then the relay as its consequence", all)
	}
}

// NATS turns JetStream off when its disk is full.
func TestJetStreamThatIsOffIsOneErrorThatNamesTheDisk(t *testing.T) {
	t.Parallel()
	server := natstest.Run(t, natsd.Config{ConfigText: []byte("accounts { APP { users [{user: app, password: app}] } }\nno_auth_user: app\n")})
	r, _ := examine(t, doctor.Config{ConnectNATS: connect(server.URL())})
	if all := errorsOf(r); len(all) != 1 || !strings.Contains(all[0].Advice, "free the disk") {
		t.Errorf("got %+v, want one error that names the disk", all)
	}
}

func TestBusyProcessIsNotCalledMissingAndAnUnreadAgeIsUnknown(t *testing.T) {
	t.Parallel()
	meshtest.Jobs(t)
	p := newPatient(t)
	p.serve()
	sub := mesh.Handle(mesh.RawRoute("orders", mesh.AnyType), func(context.Context, mesh.Delivery[[]byte]) error { <-t.Context().Done(); return nil })
	sub.Concurrency = 1
	m, _ := p.Handle(sub)
	for range 30 {
		p.Write(meshtest.Event("orders"))
	}
	var subs []meshtype.SubscriptionState
	meshtest.Await(t, "a process that is too busy to pull", func() bool {
		subs, _ = engine.Of(m).Registry.Subscriptions(t.Context())
		return len(subs) == 1 && subs[0].Lag() == 30 && subs[0].Durable.AckPending > 0 && subs[0].Durable.Waiting == 0
	})
	_, by := examine(t, p.cfg)
	if f := by["subscription.lag orders"]; f.Level != doctor.OK || f.Facts["served"] != true {
		t.Errorf("got %+v, want it served", f)
	}

	late, cancel := context.WithCancel(t.Context())
	cancel()
	facts := subhealth.Facts{Now: m.Now(), Oldest: subhealth.ReadOldest(late, m, subs, nil)}
	if h := facts.Of(&subs[0]); h.State != subhealth.Unknown {
		t.Errorf("without the age of its events it is %s", h.State)
	}
}

func TestMissingSynchronousStandbyStandsAboveTheMissingRelay(t *testing.T) {
	t.Parallel()
	pg := pgtest.Server(t, false)
	url := pg.URL("postgres")
	if err := meshtest.Migrate(t.Context(), url); err != nil {
		t.Fatal(err)
	}
	conn, err := pgx.Connect(t.Context(), url)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close(t.Context())
	for _, sql := range []string{`alter database postgres set synchronous_commit = on`, `alter system set synchronous_standby_names = 'gone'`, `select pg_reload_conf()`} {
		if _, err := conn.Exec(t.Context(), sql); err != nil {
			t.Fatal(err)
		}
	}
	_, by := examineUntil(t, doctor.Config{DatabaseURL: url}, "the standby", func(by map[string]doctor.Finding) bool { return by["postgres.standby"].Level != "" })
	if advice := by["relay.lease"].Advice; !strings.HasPrefix(advice, "see postgres.standby first") {
		t.Errorf("the relay's advice is %q", advice)
	}
}
