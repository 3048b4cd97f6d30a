//go:build full

package mesh_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"
	"github.com/rs/zerolog"

	"jetmesh/internal/devserver/natsd"
	"jetmesh/internal/engine"
	"jetmesh/internal/engine/ledger"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/lab/testkit/logtest"
	"jetmesh/internal/lab/testkit/natstest"
	"jetmesh/mesh"
)

// denying is a server whose user "all" may do everything, and whose user "less" may not publish to some subjects, nor
// subscribe to others.
func denying(t *testing.T, publish, subscribe string) (*env, *natsd.Server) {
	t.Helper()
	s := natstest.Run(t, natsd.Config{ConfigText: fmt.Appendf(nil, `
		jetstream { max_memory_store: 64MB, max_file_store: 4GB }
		authorization { users: [ { user: all, password: p }, { user: less, password: p, permissions: { publish: { deny: [%s] }, subscribe: { deny: [%s] } } } ] }`,
		publish, subscribe)})
	e := on(t, small, func(opts ...nats.Option) (*nats.Conn, error) {
		return mesh.Connect(s.URL(), append([]nats.Option{userInfo("all")}, opts...)...)
	})
	return e, s
}

// Requests and publishes that the server denies are errors that name the subject and the user, not timeouts.
func TestDeniedRequestsSaySo(t *testing.T) {
	t.Parallel()
	for _, test := range []struct {
		denied, subject string // "" if they are the same
		do              func(context.Context, *mesh.Mesh) error
	}{
		{"$JS.API.INFO", "", func(ctx context.Context, m *mesh.Mesh) error {
			return engine.Of(m).Topology.VerifyTopology(ctx, mesh.Topology{})
		}},
		{"$JS.API.STREAM.INFO.MESH_EVENTS", "", func(ctx context.Context, m *mesh.Mesh) error { _, err := m.Events(ctx); return err }},
		{"$JS.API.CONSUMER.LIST.*", "$JS.API.CONSUMER.LIST.MESH_EVENTS", func(ctx context.Context, m *mesh.Mesh) error {
			_, err := engine.Of(m).Registry.Durables(ctx)
			return err
		}},
		{"$KV.mesh-failures.>", "$KV.mesh-failures.orders.id.open", func(ctx context.Context, m *mesh.Mesh) error {
			return engine.Of(m).Ledger.Decide(ctx, &meshtype.Record{Subscription: "orders", EventID: "id"}, 0)
		}},
		{"$KV.mesh-failures.orders.b", "", func(ctx context.Context, m *mesh.Mesh) error {
			_, errs := engine.Of(m).Ledger.DecideMany(ctx, []ledger.Recorded{
				{Record: &meshtype.Record{Subscription: "orders", EventID: "a"}}, {Record: &meshtype.Record{Subscription: "orders", EventID: "b"}},
			}, false)
			return errs[1]
		}},
		{"$JS.API.STREAM.MSG.GET.KV_mesh-failures", "", func(ctx context.Context, m *mesh.Mesh) error {
			_, _, err := engine.Of(m).Ledger.Record(ctx, "orders", "id")
			return err
		}},
		{"$JS.API.STREAM.MSG.DELETE.MESH_DEAD", "", func(ctx context.Context, m *mesh.Mesh) error {
			s, err := m.JetStream().Stream(ctx, "MESH_DEAD")
			if err != nil {
				return err
			}
			return s.DeleteMsg(ctx, 1)
		}},
		{"$JS.API.STREAM.PURGE.KV_mesh-failures", "", func(ctx context.Context, m *mesh.Mesh) error {
			return engine.Of(m).Ledger.ForgetRecord(ctx, "orders", "id", 1)
		}},
		{"$JS.API.CONSUMER.CREATE.MESH_EVENTS.>", "$JS.API.CONSUMER.CREATE.MESH_EVENTS.own_orders", func(ctx context.Context, m *mesh.Mesh) error {
			m.Handle(mesh.Handle(mesh.RawRoute("orders", mesh.AnyType), func(context.Context, mesh.Delivery[[]byte]) error { return nil }))
			return engine.Of(m).Run(ctx)
		}},
		{"$KV.mesh-floors.>", "$KV.mesh-floors.claims.whole", func(ctx context.Context, m *mesh.Mesh) error {
			m.Handle(mesh.Handle(mesh.RawRoute("orders", mesh.AnyType), func(context.Context, mesh.Delivery[[]byte]) error { return nil }))
			return engine.Of(m).Run(ctx)
		}},
	} {
		t.Run(test.denied, func(t *testing.T) {
			t.Parallel()
			_, s := denying(t, `"`+test.denied+`"`, "")
			url := strings.Replace(s.URL(), "//", "//less:p@", 1)
			own := make(chan error, 10)
			nc, err := nats.Connect(url, nats.ErrorHandler(func(_ *nats.Conn, _ *nats.Subscription, err error) { own <- err }))
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(nc.Close)
			m, err := mesh.New(nc, mesh.Config{Logger: testLog})
			if err != nil {
				t.Fatal(err)
			}
			if test.subject == "" {
				test.subject = test.denied
			}
			err = test.do(t.Context(), m)
			denied := (*mesh.PermissionError)(nil)
			if !errors.As(err, &denied) || denied.Subject != test.subject || denied.User != "less" || denied.Subscribe || !errors.Is(err, nats.ErrPermissionViolation) {
				t.Fatalf("error %v, want one about %s", err, test.subject)
			}
			if want := "NATS user less may not publish to " + test.subject; !strings.Contains(err.Error(), want) {
				t.Errorf("it says %q, want %q", err, want)
			}
			if err := receive(t, "the connection's own handler", own); !errors.Is(err, nats.ErrPermissionViolation) {
				t.Errorf("its own handler got %v", err)
			}
		})
	}
}

// A connection whose inbox is denied to it gets no answer to any request: the first one says so, and the next.
func TestDeniedInboxSaysSo(t *testing.T) {
	t.Parallel()
	e, _ := denying(t, "", `"_INBOX.>"`)
	m := e.mesh(mesh.Config{}, userInfo("less"))
	for range 2 {
		_, err := m.Events(t.Context())
		denied := (*mesh.PermissionError)(nil)
		if !errors.As(err, &denied) || !denied.Inbox || !denied.Subscribe || !strings.Contains(err.Error(), "set the inbox prefix") {
			t.Errorf("error %v", err)
		}
	}
	m = e.mesh(mesh.Config{}, userInfo("less"), nats.CustomInboxPrefix("_INBOX_less"))
	if _, err := m.Events(t.Context()); err != nil {
		t.Error(err)
	}
}

// What a handler's process is denied while it runs is logged as an error with its subject, and goes on by itself once it is permitted.
func TestDeniedWorkOfHandlersIsLogged(t *testing.T) {
	t.Parallel()
	for denied, subject := range map[string]string{
		"mesh.outcomes.>": "mesh.outcomes.",
		"mesh.dead.>":     "mesh.dead.orders.orders.",
		"$JS.ACK.>":       "$JS.ACK.MESH_EVENTS.own_orders.",
		"$JS.API.CONSUMER.MSG.NEXT.MESH_EVENTS.>": "$JS.API.CONSUMER.MSG.NEXT.MESH_EVENTS.own_orders",
	} {
		t.Run(denied, func(t *testing.T) {
			t.Parallel()
			e, _ := denying(t, `"$SYS.REQ.USER.INFO", "`+denied+`"`, "") // so the check at Run's start logs nothing
			log := &logtest.Log{}
			nc, err := e.connect(userInfo("less"))
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(nc.Close)
			m, err := mesh.New(nc, mesh.Config{Logger: zerolog.New(log), DrainTimeout: soon})
			if err != nil {
				t.Fatal(err)
			}
			m.Handle(unordered(mesh.Handle(mesh.RawRoute("orders", mesh.AnyType), func(_ context.Context, d mesh.Delivery[[]byte]) error {
				if strings.HasPrefix(denied, "mesh.dead") {
					return mesh.Permanent(errors.New("no"))
				}
				return nil
			})))
			ctx, cancel := context.WithCancel(context.Background())
			done := make(chan error, 1)
			go func() { done <- engine.Of(m).Run(ctx) }()
			e.publish(e.event("orders"))
			await(t, "the denial to be logged", func() bool { return log.Has(`"level":"error"`, `"subject":"`+subject) })
			cancel()
			if err := receive(t, "Run to end", done); err != nil {
				t.Error(err)
			}
		})
	}
}

func TestConnectUsesTheInboxOfARolesUser(t *testing.T) {
	t.Parallel()
	s := natstest.Run(t, natsd.Config{})
	for user, want := range map[string]string{
		"relay:p@": "_INBOX_relay.", "shop-handler:p@": "_INBOX_shop-handler.", "admin:p@": "_INBOX_admin.",
		"": "_INBOX.", "ada:p@": "_INBOX.", "relay@": "_INBOX.", "handlers:p@": "_INBOX.", "a.b-relay:p@": "_INBOX.",
	} {
		nc, err := mesh.Connect(strings.Replace(s.URL(), "//", "//"+user, 1))
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(nc.Close)
		if got := nc.NewInbox(); !strings.HasPrefix(got, want) {
			t.Errorf("user %q receives on %s, want %s", user, got, want)
		}
	}
}
