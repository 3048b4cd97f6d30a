//go:build full

package admin_test

import (
	"context"
	"encoding/json"
	"errors"
	"maps"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/nats-io/nats.go"
	"github.com/prometheus/client_golang/prometheus"

	"jetmesh/admin"
	"jetmesh/admin/internal/overview"
	"jetmesh/admin/notify"
	"jetmesh/internal/devserver/natsd"
	"jetmesh/internal/engine"
	"jetmesh/internal/lab/testkit/faketime"
	"jetmesh/internal/lab/testkit/flowshop"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/internal/lab/testkit/promtest"
	"jetmesh/internal/pg/pooler"
	"jetmesh/internal/webhooks/endpoints"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/saga/command"
	"jetmesh/webhook"
)

// alertDelay is enough for any source to alert on a cause of the overview.
const alertDelay = 7 * time.Minute

// A pagedMesh is a mesh on fake time, with one rule for all problems.
type pagedMesh struct {
	*meshtest.Env
	t       *testing.T
	metrics prometheus.Collector // of the latest admin server

	mu     sync.Mutex
	alerts []notify.Alert
}

func paged(t *testing.T, test func(t *testing.T, p *pagedMesh)) {
	t.Parallel()
	faketime.Run(t, meshtest.Migrate, func(t *testing.T) {
		server := faketime.NATS(t, natsd.Config{})
		p := &pagedMesh{Env: meshtest.On(t, faketime.Pool(t), server.Conn(nats.InProcessServer(&door{server: server}))), t: t}
		pager := notify.Receiver{Kind: notify.KindWebhook, Target: "https://pager.invalid/", Format: notify.FormatAlert}
		p.check(notify.NewRules(p.NewMesh()).Create(t.Context(), notify.Rule{Name: "on-call", Enabled: true, Source: notify.SourceAll, Receivers: []notify.Receiver{pager}}, "ann"))
		test(t, p)
	})
}

func (p *pagedMesh) check(_ any, err error) {
	p.t.Helper()
	if err != nil {
		p.t.Fatal(err)
	}
}

// Do takes an alert in place of the pager.
func (p *pagedMesh) Do(r *http.Request) (*http.Response, error) {
	var a notify.Alert
	err := json.NewDecoder(r.Body).Decode(&a)
	p.mu.Lock()
	defer p.mu.Unlock()
	p.alerts = append(p.alerts, a)
	return &http.Response{StatusCode: http.StatusOK, Body: http.NoBody}, err
}

func (p *pagedMesh) serve(pool *pgxpool.Pool) (stop func()) {
	a, err := admin.New(admin.Config{DB: pool, Mesh: p.NewMesh(), BackupKey: meshtest.BackupKey, Logger: p.Log, Anonymous: true, Notify: notify.Config{HTTP: p}})
	p.check(nil, err)
	p.metrics = a.Collector()
	return p.Run("admin", a.Run)
}

// addOutbox starts another outbox of the mesh, with its relay and its admin server.
func (p *pagedMesh) addOutbox() {
	other := meshtest.On(p.t, faketime.Pool(p.t), p.NC)
	other.Relay(outbox.RelayConfig{PollInterval: time.Minute})
	p.serve(other.Pool)
}

func (p *pagedMesh) relay() (stop func()) {
	r, stop := p.Relay(outbox.RelayConfig{PollInterval: 10 * time.Second})
	meshtest.Await(p.t, "the relay", func() bool { return r.Stats().Active })
	return stop
}

// expectAlerts checks that each alert since the last call has one of the texts, and each text one alert.
func (p *pagedMesh) expectAlerts(texts ...string) {
	p.t.Helper()
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, a := range p.alerts {
		got := a.Source + ": " + a.Text()
		p.t.Log(got)
		if i := slices.IndexFunc(texts, func(text string) bool { return hasParts(got, text) }); i >= 0 {
			texts = slices.Delete(texts, i, i+1)
		} else {
			p.t.Errorf("an alert too many: %s", got)
		}
	}
	if len(texts) > 0 {
		p.t.Errorf("no alert has %q", texts)
	}
	p.alerts = nil
}

// hasParts reports whether a text has all parts of a pattern, which are separated by "…".
func hasParts(text, pattern string) bool {
	return !slices.ContainsFunc(strings.Split(pattern, "…"), func(part string) bool { return !strings.Contains(text, part) })
}

// expectConditions checks which conditions the gauge has at the level attention.
func (p *pagedMesh) expectConditions(want ...string) {
	p.t.Helper()
	var got []string
	for series := range promtest.Gather(p.t, p.metrics) {
		if rest, found := strings.CutPrefix(series, `jetmesh_outbox_condition{condition="`); found {
			if condition, needsPerson := strings.CutSuffix(rest, `",level="attention"}`); needsPerson {
				got = append(got, condition)
			}
		}
	}
	slices.Sort(got)
	slices.Sort(want)
	if !slices.Equal(got, want) {
		p.t.Errorf("the conditions are %q, want %q", got, want)
	}
}

func (p *pagedMesh) refund(consumer string) {
	p.check(command.Commands{Mesh: p.NewMesh()}.Enqueue(p.t.Context(), command.Command{Consumer: consumer, Type: "refund", AggregateType: "order", AggregateID: "7", Payload: []byte(`{}`)}))
}

func (p *pagedMesh) execute(consumer string, cfg command.ExecutorConfig, result error) {
	x := command.NewExecutor(p.NewMesh(), cfg)
	x.Handle(command.OnRaw(consumer, "refund", func(context.Context, command.Delivery[[]byte]) error { return result }))
	p.Run("executor", x.Run)
}

func returning(consumer string, result error) mesh.Subscription {
	return mesh.Handle(mesh.RawRoute(consumer, mesh.AnyType), func(context.Context, mesh.Delivery[[]byte]) error { return result })
}

// scheduleBlocked writes a scheduled event for mail whose key an event for billing takes.
func (p *pagedMesh) scheduleBlocked() (id string) {
	due, other := meshtest.Event("mail"), meshtest.Event("billing")
	due.NotBefore = time.Now().Add(time.Second)
	due.IdempotencyKey = "k"
	other.IdempotencyKey = "k"
	id = p.Write(due)[0].Row.ID
	p.Write(other)
	return id
}

//test:slow
func TestCommandWithoutExecutorAndBlockedScheduledEventAlertOnce(t *testing.T) {
	paged(t, func(t *testing.T, p *pagedMesh) {
		p.refund("bank")
		time.Sleep(5 * time.Minute) // now it is overdue
		p.relay()
		p.Handle(returning("mail", nil), returning("billing", nil))
		p.addOutbox()
		stopFirst := p.serve(p.Pool)
		p.serve(p.Pool)
		// This notifier overwrites the outbox's findings, and knows no overview.
		plain, err := notify.New(notify.Config{Mesh: p.NewMesh(), DB: p.Pool, HTTP: p})
		p.check(nil, err)
		p.Run("notifier", plain.Run)

		blocked := p.scheduleBlocked()
		time.Sleep(alertDelay)
		p.expectConditions("commands_overdue", "scheduled_key_taken")
		p.expectAlerts(
			"outbox.unhealthy: bank (commands overdue) needs attention…Command refund is overdue in bank (1 waiting).…jetmesh commands ls",
			"outbox.unhealthy: outbox …(scheduled key taken) needs attention…"+blocked+"…jetmesh scheduled ls --subscriber mail --type order.created --outbox ",
		)

		stopFirst()
		p.execute("bank", command.ExecutorConfig{}, nil)
		p.check(nil, outbox.DefaultSchema.Cancel(t.Context(), p.Pool, blocked))
		time.Sleep(3 * time.Minute)
		p.expectConditions()
		p.expectAlerts("Resolved: bank (commands overdue)", "Resolved: outbox …(scheduled key taken)")
	})
}

//test:slow
func TestPlannedWorkAndBriefProblemsDoNotAlert(t *testing.T) {
	paged(t, func(t *testing.T, p *pagedMesh) {
		p.relay()
		p.Handle(returning("mail", nil), returning("billing", nil))
		p.execute("bank", command.ExecutorConfig{}, nil)
		p.refund("bank")
		later := meshtest.Event("mail")
		later.NotBefore = time.Now().Add(time.Hour)
		p.Write(later)
		blocked := p.scheduleBlocked()
		time.Sleep(5 * time.Second) // a process that starts needs all streams
		m := p.NewMesh()
		p.check(nil, m.JetStream().DeleteStream(t.Context(), m.Names.AuditStream())) // only doctor finds this
		p.serve(p.Pool)

		time.Sleep(3 * time.Minute)
		p.expectConditions("scheduled_key_taken", "check_streams_configuration")
		p.check(nil, outbox.DefaultSchema.Cancel(t.Context(), p.Pool, blocked))
		p.check(nil, engine.Of(m).Topology.ApplyTopology(t.Context(), meshtest.Topology))
		time.Sleep(4 * time.Minute)
		p.expectConditions()
		p.expectAlerts()
	})
}

//test:slow
func TestConditionsOfOtherSourcesAlertThere(t *testing.T) {
	paged(t, func(t *testing.T, p *pagedMesh) {
		p.relay()
		flows, closed := flowshop.Open(t, p.Env), errors.New("closed")
		setEndpoint := func(name string, state webhook.State) {
			m := p.NewMesh()
			settings := webhook.Endpoint{URL: "https://hooks.invalid/", Secrets: []webhook.Secret{{Value: hookSecret}}}
			e, err := endpoints.NewRegistry(m).Create(t.Context(), endpoints.Endpoint{Name: name, Consumers: []string{"quiet"}, Settings: settings}, "ann")
			p.check(nil, err)
			data, _ := json.Marshal(state)
			p.check(engine.Documents{Mesh: m, Bucket: m.Names.FloorsBucket()}.Put(t.Context(), "endpoint."+endpoints.SubscriptionOf(e.ID)+".default", data, 0, 0))
		}
		faults := map[string]struct {
			alert string
			cause func()
		}{
			"events_exhausted": {"1 event exhausted in mail", func() {
				p.Handle(returning("mail", mesh.Permanent(closed)))
				p.Write(meshtest.Event("mail"))
			}},
			"commands_exhausted": {"1 command exhausted in bank", func() {
				p.execute("bank", command.ExecutorConfig{}, mesh.Permanent(closed))
				p.refund("bank")
			}},
			"commands_failing": {"Retrying 1 command that failed in cards", func() {
				p.execute("cards", command.ExecutorConfig{RetryFor: time.Hour, Backoff: mesh.Backoff{Base: time.Second, Cap: 10 * time.Second}}, closed)
				p.refund("cards")
			}},
			"sagas_dead": {"1 saga of checkout could not be undone", func() {
				shop := p.Shop()
				shop.Sell(t.Context(), "checkout")
				meshtest.Await(t, "a dead saga", func() bool { return shop.Pass(t.Context()).Dead > 0 })
			}},
			"flow_dead":    {"ship-order…1 dead flow\nSince", func() { flows.Dead("O-1") }},
			"flow_flagged": {"ship-order…1 flagged flow", func() { flows.Flagged("O-2") }},
			"endpoint_disabled": {"endpoint depot…It was disabled", func() {
				setEndpoint("depot", webhook.State{Disabled: true, ChangedBy: webhook.ChangedBySelf, ChangedAt: time.Now()})
			}},
			"endpoint_failing": {"endpoint carrier…Every request is failing", func() { setEndpoint("carrier", webhook.State{FailingSince: time.Now().Add(-time.Hour)}) }},
		}
		conditions := slices.Sorted(maps.Keys(overview.AlertedBy))
		var alerts []string
		for _, condition := range conditions {
			fault, known := faults[condition]
			if !known {
				t.Fatalf("nothing shows that %s alerts on %s", overview.AlertedBy[condition], condition)
			}
			fault.cause()
			alerts = append(alerts, overview.AlertedBy[condition]+": …"+fault.alert)
		}
		p.serve(p.Pool)
		time.Sleep(alertDelay)
		p.expectConditions(conditions...)
		p.expectAlerts(alerts...)
	})
}

//test:slow
func TestProblemsOfSubscribersAlertOnce(t *testing.T) {
	paged(t, func(t *testing.T, p *pagedMesh) {
		p.relay()
		holding := returning("ledger", mesh.Permanent(errors.New("closed")))
		p.Handle(holding, mesh.Handle(mesh.RawRoute("billing", "renamed"), func(context.Context, mesh.Delivery[[]byte]) error { return nil }))
		_, stop := p.Handle(returning("mail", nil))
		p.AwaitStatus(p.Write(meshtest.Event("mail"))[0].Row.ID, outbox.StatusDispatched)
		stop()
		entry := meshtest.Event("ledger")
		p.AwaitStatus(p.Write(entry)[0].Row.ID, outbox.StatusFailed)
		next := meshtest.Event("ledger")
		next.AggregateID = entry.AggregateID
		p.Write(next, meshtest.Event("mail"), meshtest.Event("billing"), meshtest.Event("nobody"))
		p.serve(p.Pool)
		time.Sleep(2*time.Minute + alertDelay)
		p.expectConditions("aggregate_held", "consumer_waiting", "events_exhausted", "events_unhandled", "subscription_unattended")
		p.expectAlerts(
			"outbox.dispatch-failed: 1 event exhausted in ledger", "subscription.unhealthy: billing needs attention",
			"subscription.unserved: No process is running mail", "subscription.unserved: No process is running nobody",
			"has kept 1 event waiting for 5 minutes behind event",
		)
	})
}

//test:slow
func TestConsequencesOfAStoppedRelayDoNotAlert(t *testing.T) {
	paged(t, func(t *testing.T, p *pagedMesh) {
		p.relay()()
		due := meshtest.Event("mail")
		due.NotBefore = time.Now().Add(time.Second)
		p.Write(due)
		p.serve(p.Pool)
		time.Sleep(time.Minute + alertDelay)
		p.expectConditions("relay_missing", "scheduled_not_moved")
		p.expectAlerts("relay.stalled: ")
	})
}

//test:slow
func TestFindingOfDoctorAlertsOnceForAllOutboxes(t *testing.T) {
	paged(t, func(t *testing.T, p *pagedMesh) {
		p.relay()
		p.addOutbox()
		p.serve(p.Pool)
		time.Sleep(time.Minute) // doctor has found nothing
		m := p.NewMesh()
		p.check(nil, m.JetStream().DeleteStream(t.Context(), m.Names.AuditStream()))
		time.Sleep(4*time.Minute + alertDelay)
		p.expectAlerts("outbox.unhealthy: the mesh (check streams configuration) needs attention…" + m.Names.AuditStream())
	})
}

//test:slow
func TestOutageOfPostgresAlertsOnce(t *testing.T) {
	paged(t, func(t *testing.T, p *pagedMesh) {
		p.relay()
		var down atomic.Bool
		pool := pgtest.Reopen(t, p.Pool, func(c *pgx.ConnConfig) {
			dial := c.DialFunc
			c.DialFunc = func(ctx context.Context, network, address string) (net.Conn, error) {
				if down.Load() {
					return nil, &net.OpError{Op: "dial", Err: syscall.ECONNREFUSED}
				}
				return dial(ctx, network, address)
			}
		})
		p.serve(pool)
		time.Sleep(time.Minute)
		down.Store(true)
		pool.Reset()
		time.Sleep(alertDelay)
		p.expectConditions("postgres_away")
		p.expectAlerts("relay.stalled: …No admin server can read this outbox")
	})
}

//test:slow
func TestIdleAdminServerWithARuleIsQuiet(t *testing.T) {
	paged(t, func(t *testing.T, p *pagedMesh) {
		p.relay()
		meter, cfg := new(sqlMeter), p.Pool.Config()
		cfg.ConnConfig.Tracer = meter
		cfg.ShouldPing = meter.shouldPing
		pool, err := pooler.NewPool(t.Context(), cfg)
		p.check(nil, err)
		t.Cleanup(pool.Close)
		p.serve(pool)
		time.Sleep(time.Minute)
		meter.transactions.Store(0)
		const minutes = 5 // doctor runs once
		time.Sleep(minutes * time.Minute)
		perMinute := meter.transactions.Load() / minutes
		t.Logf("%d transactions a minute", perMinute)
		if perMinute > 72 { // 64 for snapshots and the other sources, 3 for doctor
			t.Error("want at most 72")
		}
		p.expectAlerts()
	})
}
