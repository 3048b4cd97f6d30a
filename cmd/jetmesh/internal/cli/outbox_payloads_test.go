//go:build full

package cli

import (
	"context"
	"strings"
	"testing"

	"jetmesh/internal/engine"
	"jetmesh/internal/jsonx/shape"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/natstest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

func TestCommandsAnswerAlikeIfPayloadsAreKeptOnce(t *testing.T) {
	t.Parallel()
	type order struct{ Customer string }
	server, nc := natstest.Start(t)
	o, ctx := operatedOn(t, meshtest.On(t, pgtest.Pool(t, meshtest.Migrate), nc)), t.Context()
	direct := []string{"--nats-url", server.URL(), "--database-url", o.Pool.Config().ConnString()}
	count := func(rows string) (n int) {
		if err := o.Pool.QueryRow(ctx, `select count(*) from `+rows).Scan(&n); err != nil {
			t.Fatal(err)
		}
		return n
	}
	placed := mesh.Topic[order]{Type: "order.placed", AggregateType: "order"}
	sub := mesh.Handle(placed.Subscriber("mail", mesh.FromOldest), func(context.Context, mesh.Delivery[order]) error { return nil })
	o.Handle(sub)
	o.Relay(outbox.RelayConfig{})
	o.await("mail", "subs ls")
	o.expect(exitUsage, "", "give once or per-copy", "outbox keep-payloads twice", direct...)
	o.expect(exitOK, "Payloads are kept once.", "", "outbox keep-payloads once", direct...)
	must(o.Pool.Exec(ctx, `select mesh.publish('order.placed', 'order', name, jsonb_build_object('Customer', name || '@example.com', 'Extra', 1))
		from unnest(array['ann', 'bob', 'eve']) name`))(t)
	o.AwaitCount(outbox.StatusDispatched, 3)

	o.expect(exitOK, "", "", "erase order eve --yes", direct...)
	if n := count(`(select payload from mesh.outbox union all select payload from mesh.topic_event) e where position('eve' in payload) > 0`); n > 0 {
		t.Errorf("%d rows have the erased payload", n)
	}
	if n := count(`mesh.outbox where payload is null`); n != 2 {
		t.Fatalf("%d copies have given up their payloads, want 2", n)
	}

	var id string
	if err := o.Pool.QueryRow(ctx, `update mesh.outbox set created_at = created_at - interval '1 min' where aggregate_id = 'ann' returning id::text`).Scan(&id); err != nil {
		t.Fatal(err) // the contracts' sample prefers the older of an event's rows
	}
	strict := sub
	strict.Payloads.RefuseUnknown = true
	readers, _ := engine.Shapes(strict)
	lines := map[string]string{
		"events show -o json " + id:                                         "ann@example.com",
		"events ls --payload-text ann@example.com":                          id,
		"events ls --export jsonl --payloads":                               "bob@example.com",
		"contracts check " + contractsFile(t, shape.File{Readers: readers}): "Extra",
	}
	ask := func(line string) string {
		_, out, errs := runCommand(t, strings.Fields(line)...)
		return out + errs
	}
	once := map[string]string{}
	for line, want := range lines {
		once[line] = ask(line)
		if !strings.Contains(once[line], want) {
			t.Errorf("jetmesh %s lacks %q:\n%s", line, want, once[line])
		}
	}
	o.expect(exitOK, "2 copies changed", "", "outbox keep-payloads per-copy", direct...)
	o.expect(exitOK, "0 copies changed", "", "outbox keep-payloads per-copy", direct...)
	for line := range lines {
		if perCopy := ask(line); perCopy != once[line] {
			t.Errorf("jetmesh %s answered\n%s\nand now\n%s", line, once[line], perCopy)
		}
	}
}

// "Go live" switches an outbox before its first relay, with the relay's NATS URL.
func TestNewMeshKeepsPayloadsOnce(t *testing.T) {
	t.Parallel()
	in := newInstallation(t)
	setVariable(t, "JETMESH_DATABASE_URL", in.Pool.Config().ConnString())
	setVariable(t, "JETMESH_NATS_URL", in.roles.URL(mesh.RoleRelay))
	setVariable(t, "JETMESH_ADMIN_NATS_URL", in.roles.URL(mesh.RoleAdmin))
	for _, line := range []string{"setup", "outbox keep-payloads once"} {
		if code, out, errs := runCommand(t, strings.Fields(line)...); code != exitOK {
			t.Fatalf("jetmesh %s: exit code %d, %s%s", line, code, out, errs)
		}
	}
	var mode string
	if err := in.Pool.QueryRow(t.Context(), `select keep_payloads from mesh.meta`).Scan(&mode); err != nil || mode != "once" {
		t.Errorf("the mode is %q, %v", mode, err)
	}
}

func TestKeepPayloadsOnceNamesUsersWhoLackAGrant(t *testing.T) {
	t.Parallel()
	in, ctx := newInstallation(t), t.Context()
	in.relay()
	in.expect(exitOK, "Payloads are kept once.", "outbox", "keep-payloads", "once")

	reader := "reader_" + in.Pool.Config().ConnConfig.Database
	must(in.Pool.Exec(ctx, `create role `+reader+`; grant select on mesh.outbox to `+reader))(t)
	defer in.Pool.Exec(ctx, `drop owned by `+reader+`; drop role `+reader)
	in.expect(exitOK, "grant select on mesh.topic_event to "+reader, "outbox", "keep-payloads", "once")
}
