//go:build soak

package repotest

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/nats-io/nats.go/jetstream"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	"go.yaml.in/yaml/v4"

	"jetmesh/admin"
	"jetmesh/admin/notify"
	"jetmesh/internal/engine"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/promtest"
	"jetmesh/internal/operator"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/saga"
	"jetmesh/saga/command"
	"jetmesh/webhook"
)

// thresholds are shortened, so that each alert fires within seconds. Every other part of its rule stays.
var thresholds = map[string][2]string{
	"JetmeshEventsNotPublished":    {"> 300", "> 2"},
	"JetmeshEventsWithoutOwner":    {"> 900", "> 2"},
	"JetmeshEventsNotHandled":      {"> 1800", "> 4"},
	"JetmeshSubscriptionNotServed": {"> 900", "> 4"},
	"JetmeshSubscriptionLags":      {"> 10000", "> 10"},
	"JetmeshSagasOverdue":          {"> 600", "> 3"},
	"JetmeshOldTransaction":        {"> 3600", "> 4"},
	"JetmeshNotificationsNotSent":  {"[1h]", "[20s]"},
	"JetmeshAuditIncomplete":       {"[1h]", "[20s]"},
}

// A program is what Prometheus scrapes as one job: when it is stopped, its metrics are gone.
type program struct {
	server  *httptest.Server
	metrics atomic.Pointer[prometheus.Registry]
}

func newProgram(t *testing.T, collectors ...prometheus.Collector) *program {
	p := new(program)
	p.server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if registry := p.metrics.Load(); registry != nil {
			promhttp.HandlerFor(registry, promhttp.HandlerOpts{}).ServeHTTP(w, r)
			return
		}
		w.WriteHeader(http.StatusBadGateway)
	}))
	t.Cleanup(p.server.Close)
	p.start(collectors...)
	return p
}

func (p *program) start(collectors ...prometheus.Collector) {
	registry := prometheus.NewRegistry()
	registry.MustRegister(collectors...)
	p.metrics.Store(registry)
}

func (p *program) stop() { p.metrics.Store(nil) }

// A town is a whole mesh whose programs are scraped.
type town struct {
	*testing.T
	env  *meshtest.Env
	m    *mesh.Mesh
	prom *promtest.Server

	relay, services *program
	stopRelay       func()
	removeRule      func() // the one whose receiver answers 404
	shop            *meshtest.Shop
	api             string      // URL of the admin API
	gone            atomic.Bool // the webhook's receiver answers 410

	mu       sync.Mutex
	released chan struct{} // closed: handlers that hold events go on
}

func (w *town) hold() (release func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.released = make(chan struct{})
	return sync.OnceFunc(func() { close(w.released) })
}

// handle does with an event as its aggregate says.
func (w *town) handle(ctx context.Context, d mesh.Delivery[[]byte]) error {
	switch d.AggregateID {
	case "dies":
		return mesh.Permanent(errors.New("there is no template"))
	case "holds":
		w.mu.Lock()
		released := w.released
		w.mu.Unlock()
		select {
		case <-released:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}

func (w *town) write(consumer, aggregate string, n int) (id string) {
	w.Helper()
	for range n {
		e := meshtest.Event(consumer)
		e.AggregateID = aggregate
		id = w.env.Write(e)[0].Row.ID
	}
	return id
}

func (w *town) must(err error) {
	w.Helper()
	if err != nil {
		w.Fatal(err)
	}
}

func newTown(t *testing.T) *town {
	t.Helper()
	w := &town{T: t, env: meshtest.New(t), released: make(chan struct{})}
	var err error
	w.m, err = mesh.New(w.env.NC, mesh.Config{Logger: w.env.Log})
	w.must(err)

	r, stop := w.env.Relay(outbox.RelayConfig{})
	w.relay = newProgram(t, r.Collector())
	w.stopRelay = stop

	receiver := httptest.NewServer(http.HandlerFunc(func(rw http.ResponseWriter, _ *http.Request) {
		if w.gone.Load() {
			rw.WriteHeader(http.StatusGone)
		}
	}))
	t.Cleanup(receiver.Close)
	hooks := webhook.NewMetrics()
	fine := func(context.Context, mesh.Delivery[[]byte]) error { return nil }
	handlers, _ := w.env.Handle(
		mesh.Handle(mesh.RawRoute("orders", mesh.AnyType), w.handle),
		mesh.Handle(mesh.RawRoute("sagas", mesh.AnyType), fine), // is told of dead ones
		webhook.Subscription(webhook.Config{
			Endpoint: webhook.Endpoint{URL: receiver.URL, Secrets: []webhook.Secret{{Value: "whsec_c2VjcmV0c2VjcmV0c2VjcmV0c2VjcmV0"}}, AllowedHosts: []string{"127.0.0.1"}},
			Mesh:     w.m, Metrics: hooks, Logger: w.env.Log,
		}),
	)
	commands := command.NewExecutor(w.m, command.ExecutorConfig{Logger: w.env.Log})
	commands.Handle(command.OnRaw("payment", mesh.AnyType, func(context.Context, command.Delivery[[]byte]) error { return nil }))
	w.env.Run("commands", commands.Run)
	w.shop = w.env.Shop()
	w.services = newProgram(t, w.shop.Collector(), engine.Of(handlers).Collector(), commands.Collector(), hooks)

	a, err := admin.New(admin.Config{DB: w.env.Pool, Mesh: w.m, BackupKey: meshtest.BackupKey, Anonymous: true, Logger: w.env.Log,
		Notify: notify.Config{HTTP: &http.Client{Transport: &http.Transport{DisableKeepAlives: true}}, Attempts: 1}})
	w.must(err)
	l, err := net.Listen("tcp", "127.0.0.1:0")
	w.must(err)
	w.api = "http://" + l.Addr().String()
	w.env.Run("admin", a.Run)
	w.env.Run("admin's socket", func(ctx context.Context) error { return a.Serve(ctx, l) })
	rules := a.Service.Notifier.Rules
	rule, err := rules.Create(t.Context(), notify.Rule{Name: "on call", Enabled: true, Source: "outbox.dispatch-failed", Consumer: "orders", Type: "order.lost",
		Receivers: []notify.Receiver{{Kind: notify.KindWebhook, Target: w.api + "/no-such-hook"}}}, "test")
	w.must(err)
	w.removeRule = func() {
		_, err := rules.Remove(t.Context(), rule.ID, 0)
		w.must(err)
	}

	w.prom = promtest.Start(t, "../../..", w.config(map[string]*program{"relay": w.relay, "services": w.services, "admin": newProgram(t, a.Collector())}))
	return w
}

// config has the rules fire as soon as they hold, beyond thresholds that are reached within seconds.
func (w *town) config(jobs map[string]*program) string {
	w.Helper()
	rules := readAlerts(w.T)
	for i := range rules.Groups[0].Rules {
		a := &rules.Groups[0].Rules[i]
		a.For = ""
		if change, ok := thresholds[a.Name]; ok {
			if !strings.Contains(a.Expr, change[0]) {
				w.Fatalf("%s has no threshold %q", a.Name, change[0])
			}
			a.Expr = strings.Replace(a.Expr, change[0], change[1], 1)
		}
	}
	text, err := yaml.Marshal(rules)
	w.must(err)
	path := filepath.Join(w.TempDir(), "alerts.yaml")
	w.must(os.WriteFile(path, text, 0o600))
	config := fmt.Sprintf("global: {scrape_interval: 1s, evaluation_interval: 1s}\nrule_files: [%s]\nscrape_configs:\n", path)
	for job, p := range jobs {
		config += fmt.Sprintf("  - {job_name: %s, scrape_timeout: 1s, static_configs: [{targets: ['%s']}]}\n", job, p.server.Listener.Addr())
	}
	return config
}

// firing are the alerts that fire, by name.
func (w *town) firing() map[string]promtest.Alert {
	w.Helper()
	by := map[string]promtest.Alert{}
	for _, a := range w.prom.Alerts() {
		if a.State == "firing" {
			by[a.Labels["alertname"]] = a
		}
	}
	return by
}

func (w *town) await(what string, holds func(map[string]promtest.Alert) bool) {
	w.Helper()
	var last map[string]promtest.Alert
	deadline := time.Now().Add(meshtest.Patience)
	for last = w.firing(); !holds(last); last = w.firing() {
		if time.Now().After(deadline) {
			w.Fatalf("waited in vain for %s; firing: %v", what, last)
		}
		time.Sleep(200 * time.Millisecond)
	}
}

// Each alert fires while its fault lasts, in a real Prometheus that scrapes a real mesh, and is resolved when that is mended.
func TestSoakAlertsFireAndResolve(t *testing.T) {
	w := newTown(t)
	ctx := t.Context()
	quiet := func(firing map[string]promtest.Alert) bool { return len(firing) == 0 }
	w.write("orders", "fine", 10)
	w.await("Prometheus to have scraped the mesh", func(map[string]promtest.Alert) bool { return w.prom.Query("jetmesh_durable_idle_seconds") == 3 })
	w.await("all to be well", quiet)

	op := operator.Operator{DB: w.env.Pool, Mesh: w.m}
	commands := command.Commands{Mesh: w.m}
	dead, err := w.m.JetStream().Stream(ctx, w.m.Names.DeadStream())
	w.must(err)
	limit := func(bytes int64) {
		s, err := w.m.Events(ctx)
		w.must(err)
		cfg := s.CachedInfo().Config
		cfg.MaxBytes = bytes
		_, err = w.m.JetStream().UpdateStream(ctx, cfg)
		w.must(err)
	}
	ballast := func(percent int64) (remove func()) {
		subject, payload := w.m.Names.DeadSubject("ballast", "none", "none"), make([]byte, 1<<20-1000)
		for n := int64(0); n < meshtest.Topology.MaxDeadBytes*percent/100; n += int64(len(payload)) {
			_, err := w.m.JetStream().Publish(ctx, subject, payload)
			w.must(err)
		}
		return func() { w.must(dead.Purge(ctx, jetstream.WithPurgeSubject(subject))) }
	}
	sold := ""

	for _, fault := range []struct {
		alert string
		label [2]string // one that names what is concerned
		cause func() (mend func())
	}{
		{"JetmeshRelayNotWorking", [2]string{"job", "relay"}, func() func() {
			w.stopRelay()
			w.relay.stop()
			return func() {
				r, _ := w.env.Relay(outbox.RelayConfig{})
				w.relay.start(r.Collector())
			}
		}},
		{"JetmeshEventsNotPublished", [2]string{"schema", "mesh"}, func() func() {
			limit(100) // less than an event takes
			w.write("orders", "fine", 1)
			return func() { limit(meshtest.Topology.MaxBytes) }
		}},
		{"JetmeshEventsWithoutOwner", [2]string{"schema", "mesh"}, func() func() {
			id := w.write("nobody", "fine", 1)
			return func() {
				_, err := op.Skip(ctx, id, operator.Action{By: "test"})
				w.must(err)
			}
		}},
		{"JetmeshEventsNotHandled", [2]string{"schema", "mesh"}, func() func() {
			release := w.hold()
			w.write("orders", "holds", 1)
			return release
		}},
		{"JetmeshSubscriptionLags", [2]string{"subscription", "orders"}, func() func() {
			release := w.hold()
			w.write("orders", "holds", 30)
			return release
		}},
		{"JetmeshSubscriptionNotServed", [2]string{"subscription", "mails"}, func() func() {
			_, stop := w.env.Handle(mesh.Handle(mesh.RawRoute("mails", mesh.AnyType), w.handle))
			w.env.AwaitStatus(w.write("mails", "fine", 1), outbox.StatusDispatched)
			stop()
			w.write("mails", "fine", 1)
			return func() { w.env.Handle(mesh.Handle(mesh.RawRoute("mails", mesh.AnyType), w.handle)) }
		}},
		{"JetmeshStreamFillsUp", [2]string{"stream", "MESH_DEAD"}, func() func() { return ballast(70) }},
		{"JetmeshStreamFull", [2]string{"stream", "MESH_DEAD"}, func() func() { return ballast(92) }},
		{"JetmeshEventsExhausted", [2]string{"schema", "mesh"}, func() func() {
			id := w.write("orders", "dies", 1)
			return func() {
				_, err := op.Skip(ctx, id, operator.Action{By: "test"})
				w.must(err)
			}
		}},
		{"JetmeshDeadLetters", [2]string{"subscription", "(queues)"}, func() func() {
			subject := w.m.Names.DeadSubject("hook_1", "orders", "order.created")
			_, err := w.m.JetStream().Publish(ctx, subject, nil)
			w.must(err)
			return func() { w.must(dead.Purge(ctx, jetstream.WithPurgeSubject(subject))) }
		}},
		{"JetmeshCommandsExhausted", [2]string{"severity", "warning"}, func() func() {
			e, err := commands.Enqueue(ctx, command.Command{Consumer: "nobody", Type: "refund", AggregateType: "order", AggregateID: "1", MaxRetries: mesh.NoRetries, Payload: []byte(`{}`)})
			w.must(err)
			_, _, err = commands.Fail(ctx, e.Command.ID, command.Action{})
			w.must(err)
			return func() {
				_, _, err := commands.Skip(ctx, e.Command.ID, command.Action{})
				w.must(err)
			}
		}},
		{"JetmeshSagasOverdue", [2]string{"job", "services"}, func() func() {
			sold = w.shop.Sell(ctx, "sale")
			return func() {
				for w.shop.Pass(ctx).Dead == 0 { // which is the next fault
				}
			}
		}},
		{"JetmeshSagasDead", [2]string{"job", "services"}, func() func() {
			return func() {
				w.shop.Mend()
				_, err := saga.Operator{DB: w.env.Pool}.Replay(ctx, sold, saga.Decision{By: "test"})
				w.must(err)
				w.shop.Pass(ctx)
			}
		}},
		{"JetmeshWebhookEndpointDisabled", [2]string{"endpoint", "default"}, func() func() {
			w.gone.Store(true)
			id := w.write("webhook", "fine", 1)
			return func() {
				w.gone.Store(false)
				_, err := webhook.NewStates(w.m).Enable(ctx, "webhook", "default", "test", "")
				w.must(err)
				time.Sleep(3 * time.Second) // a process looks at the endpoint's state every 2 s; an event that comes sooner is put off for minutes
				_, err = op.Replay(ctx, id, operator.Action{By: "test", ResetRetries: true})
				w.must(err)
			}
		}},
		{"JetmeshOldTransaction", [2]string{"schema", "mesh"}, func() func() {
			tx, err := w.env.Pool.BeginTx(ctx, pgx.TxOptions{})
			w.must(err)
			return func() { w.must(tx.Rollback(ctx)) }
		}},
		{"JetmeshNotificationsNotSent", [2]string{"sink", "webhook"}, func() func() {
			e := meshtest.Event("orders")
			e.Type = "order.lost"
			e.AggregateID = "dies"
			id := w.env.Write(e)[0].Row.ID
			return func() {
				w.removeRule()
				_, err := op.Skip(ctx, id, operator.Action{By: "test"})
				w.must(err)
			}
		}},
		{"JetmeshAuditIncomplete", [2]string{"job", "admin"}, func() func() {
			w.must(w.m.JetStream().DeleteStream(ctx, w.m.Names.AuditStream()))
			r, err := http.Post(w.api+"/api/v1/admin/outbox/events/0197a3c2-0000-7000-8000-000000000000/skip", "application/json", strings.NewReader("{}"))
			w.must(err)
			r.Body.Close()
			return func() { w.must(engine.Of(w.m).Topology.ApplyTopology(ctx, meshtest.Topology)) }
		}},
	} {
		began := time.Now()
		mend := fault.cause()
		w.await(fault.alert, func(firing map[string]promtest.Alert) bool {
			a, fires := firing[fault.alert]
			return fires && a.Labels[fault.label[0]] == fault.label[1]
		})
		fired := time.Since(began)
		summary := w.firing()[fault.alert].Annotations["summary"]
		if summary == "" || strings.Contains(summary, "<") || strings.Contains(summary, "%!") {
			t.Errorf("%s says %q", fault.alert, summary)
		}
		mend()
		w.await(fault.alert+" to be resolved", func(firing map[string]promtest.Alert) bool { _, fires := firing[fault.alert]; return !fires })
		t.Logf("%s fired after %.0f s, was resolved after %.0f s: %s", fault.alert, fired.Seconds(), time.Since(began).Seconds(), summary)
	}
	w.await("all to be well again", quiet)

	empty := map[string]bool{
		// These find nothing in a mesh that is well.
		"Firing alerts": true, "Disabled endpoints": true, "Lagging subscribers": true,
		// The town has neither webhook queues nor flows.
		"Events waiting in webhook queues": true, "Oldest event in webhook queues": true,
		"Open flows": true, "Stuck flows": true, "Dropped events per second": true,
	}
	for _, p := range readDashboard(t) {
		for _, target := range p.Targets {
			if n := w.prom.Query(query(target.Expr)); n == 0 != empty[p.Title] {
				t.Errorf("%s finds %d series: %s", p.Title, n, target.Expr)
			}
		}
	}
}
