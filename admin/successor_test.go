//go:build full

package admin_test

import (
	"context"
	"slices"
	"strings"
	"testing"

	"jetmesh/admin/client"
	"jetmesh/internal/engine"
	"jetmesh/internal/engine/subscribers"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/outbox"
)

// sampledOutboxes lists the outboxes after a fresh look at the relays.
func (s *server) sampledOutboxes() []client.OutboxInfo {
	s.t.Helper()
	s.admin.Peers().SampleRelays(s.t.Context())
	return decoded[client.OutboxList](s, "GET", "/outboxes", "").Items
}

// awaitOwnRelay returns the outbox's id once its relay is active.
func (s *server) awaitOwnRelay() (source string) {
	s.t.Helper()
	meshtest.Await(s.t, "the outbox's relay to be listed", func() bool {
		return slices.ContainsFunc(s.sampledOutboxes(), func(o client.OutboxInfo) bool {
			source = o.Source
			return o.Own && o.Relay == client.OutboxRelayActive && !o.AdminSeenAt.IsZero()
		})
	})
	return source
}

func TestSuccessorTakesOverOnlyFromAnOutboxThatWasDropped(t *testing.T) {
	t.Parallel()
	recreate := []string{`drop database DB with (force)`, `create database DB`}
	for name, c := range map[string]struct {
		onServer    []string
		inDatabase  string
		otherServer bool
		proven      bool
	}{
		"dropped database": {onServer: recreate, proven: true},
		"dropped schema":   {inDatabase: `drop schema mesh cascade`, proven: true},
		"renamed database": {onServer: []string{`alter database DB rename to DB_kept`, `create database DB`}},
		"renamed schema":   {inDatabase: `alter schema mesh rename to kept`},
		"cloned server":    {onServer: recreate, otherServer: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			ctx := t.Context()
			check := func(_ any, err error) {
				t.Helper()
				if err != nil {
					t.Fatal(err)
				}
			}
			env, beside := meshtest.New(t), pgtest.Pool(t, nil)
			database := env.Pool.Config().ConnConfig.Database
			t.Cleanup(func() {
				check(beside.Exec(context.Background(), `drop database if exists `+database+`_kept with (force)`))
			})
			first := serve(t, env, outboxNamed("billing"))
			_, stopRelay := env.Relay(outbox.RelayConfig{})
			old := first.awaitOwnRelay()
			stopRelay()
			first.stop()
			m := env.NewMesh()
			reports := subscribers.Open(m.JetStream(), m.Names)
			check(nil, reports.PutReport(ctx, subscribers.Report{Source: old, Head: 7}))

			if c.inDatabase != "" {
				check(env.Pool.Exec(ctx, c.inDatabase))
			}
			env.Pool.Reset()
			for _, sql := range c.onServer {
				meshtest.Await(t, sql, func() bool { // a connection may still be closing
					_, err := beside.Exec(ctx, strings.ReplaceAll(sql, "DB", database))
					return err == nil
				})
			}
			if c.otherServer { // the system identifier stays, as in a clone
				check(beside.Exec(ctx, `alter database `+database+` set jetmesh.server = 'clone'`))
			}
			check(nil, meshtest.Migrate(ctx, env.Pool.Config().ConnString()))
			s := serve(t, env, outboxNamed("billing"))
			s.admin.Peers().SetSilentAfter(0)
			env.Relay(outbox.RelayConfig{})
			s.awaitOwnRelay()

			if c.proven {
				meshtest.Await(t, "the successor to be the only outbox", func() bool { return len(s.sampledOutboxes()) == 1 })
				readers, err := engine.Of(m).Registry.OutcomeReaders(ctx)
				check(nil, err)
				index, _, err := reports.Index(ctx)
				if err != nil || len(readers) != 1 || slices.Contains(index.Outboxes, old) {
					t.Errorf("got the relays %v and the reports %v, %v; want none of %s", readers, index.Outboxes, err, old)
				}
				// A backup of the dropped outbox would need these two.
				check(m.JetStream().Consumer(ctx, m.Names.OutcomesStream(), m.Names.OutcomesDurable(old)))
				if r, err := reports.Report(ctx, old); r.Head != 7 {
					t.Errorf("got the report %+v, %v; want its head kept", r, err)
				}
				s.awaitOutbox("billing", func(o client.OutboxInfo) bool { return o.Own })
			} else {
				advice := "outbox retire " + old
				meshtest.Await(t, "the alarm to name "+advice, func() bool {
					s.sampledOutboxes()
					return slices.ContainsFunc(decoded[client.Overview](s, "GET", "/overview?outbox=*", "").Causes, func(c client.Cause) bool {
						return c.Code == client.RelaySilent && strings.Contains(c.Remedy, advice)
					})
				})
				if list := s.sampledOutboxes(); len(list) != 2 {
					t.Errorf("got %+v, want both outboxes", list)
				}
				meshtest.Await(t, "a request to name the likely cause", func() bool {
					detail := s.ask("GET", base+"/events?outbox=billing", "").problem.Detail
					return strings.Contains(detail, "created again") && strings.Contains(detail, advice)
				})
			}
			meshtest.Await(t, "the old outbox to be retired", func() bool { return s.retire(old).status == 200 })
			s.awaitOutbox("billing", func(o client.OutboxInfo) bool { return o.Own })
		})
	}
}

func TestOutboxWithoutAnIDIsNotListedUnderThatOfItsPredecessor(t *testing.T) {
	t.Parallel()
	shop := serve(t, meshtest.New(t), outboxNamed("shop"))
	shop.admin.Peers().SetSilentAfter(0)
	env := meshtest.On(t, pgtest.Pool(t, meshtest.Migrate), shop.env.NC)
	_, stop := env.Relay(outbox.RelayConfig{})
	meshtest.Await(t, "the relay to be listed", func() bool { return len(shop.sampledOutboxes()) == 2 })
	stop()
	// The schema is loaded again from a template.
	if _, err := env.Pool.Exec(t.Context(), `delete from mesh.meta; insert into mesh.meta (home) values ('template/1')`); err != nil {
		t.Fatal(err)
	}
	serve(t, env, outboxNamed("billing"))
	meshtest.Await(t, "the old and the new outbox to be listed", func() bool { return len(shop.sampledOutboxes()) == 3 })
}
