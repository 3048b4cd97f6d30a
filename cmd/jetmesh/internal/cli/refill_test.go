//go:build full

package cli

import (
	"context"
	"slices"
	"strings"
	"testing"

	"jetmesh/mesh"
	"jetmesh/outbox"
)

func TestRefillCountsPublishedEventsWhoseCopiesArePurged(t *testing.T) {
	t.Parallel()
	in, ctx := newInstallation(t), t.Context()
	in.relay()
	route := mesh.Topic[int]{Type: "visited"}.Subscriber("wallet", mesh.FromOldest)
	in.roles.As(in.Env, mesh.RoleHandler).Handle(mesh.Handle(route, func(context.Context, mesh.Delivery[int]) error { return nil }))
	must(in.Pool.Exec(ctx, `select mesh.publish('visited', 'member', n::text, '1') from generate_series(1, 3) n`))(t)
	in.AwaitCount(outbox.StatusDispatched, 3)
	must(in.Pool.Exec(ctx, `delete from mesh.outbox where aggregate_id < '3'`))(t)

	refill := []string{"subs", "resend", "wallet", "--owner", "--subscriber", "wallet", "--from", "1h"}
	in.expect(exitOK, "warning: 2 published events were not sent", refill...)
	in.expect(exitOK, "jetmesh topics rebuild wallet", refill...)
	servers := []string{"--nats-url", in.roles.URL(mesh.RoleAdmin), "--database-url", in.Pool.Config().ConnString()}
	for _, filter := range []string{"--aggregate-id=3", "--aggregate-type=other", "--type=other", "--to=30m"} {
		code, _, errs := runCommand(t, slices.Concat(refill, servers, []string{filter})...)
		if code != exitOK || strings.Contains(errs, "not sent") {
			t.Errorf("%s: exit code %d, want no such warning:\n%s", filter, code, errs)
		}
	}
}

func TestResendToAnOwnerIncludesEventsSentEarlier(t *testing.T) {
	t.Parallel()
	in, ctx := newInstallation(t), t.Context()
	in.relay()
	route := mesh.Route[int]{Consumer: "wallet", Type: "visited"}
	in.roles.As(in.Env, mesh.RoleHandler).Handle(mesh.Handle(route, func(context.Context, mesh.Delivery[int]) error { return nil }))
	must(in.Pool.Exec(ctx, `select mesh.write('wallet', 'visited', 'member', (n / 3)::text, '1') from generate_series(0, 5) n`))(t)
	in.AwaitCount(outbox.StatusDispatched, 6)
	must(in.Pool.Exec(ctx, `update mesh.outbox set published_at = now() - interval '2 hours' where seq in (select min(seq) from mesh.outbox group by aggregate_id)`))(t)

	flags := []string{"wallet", "--owner", "--subscriber", "wallet", "--from", "1h",
		"--nats-url", in.roles.URL(mesh.RoleAdmin), "--database-url", in.Pool.Config().ConnString()}
	for _, command := range []string{"subs resend --aggregate-id 0 --forget-notes", "subs resend --aggregate-id 1"} {
		code, out, errs := runCommand(t, append(strings.Fields(command), flags...)...)
		if code != exitOK || !strings.Contains(out, "3 events sent") || !strings.Contains(errs, "1 of these events had been sent before --from") {
			t.Errorf("%s: exit code %d and\n%s%s", command, code, out, errs)
		}
	}
}
