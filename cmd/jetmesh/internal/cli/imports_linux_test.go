//go:build full

package cli

import (
	"context"
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"jetmesh/admin/client"
	"jetmesh/internal/engine"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// publishMembers publishes the members PREFIX-1 to PREFIX-n in one request, and returns its time.
func (o *operatedMesh) publishMembers(prefix string, n int) string {
	o.t.Helper()
	const publish = `select now(), count(mesh.publish('member.joined', 'member', $1 || '-' || i, jsonb_build_object('mail', $1 || i || '@example.com'), trace_id => md5($1)))
		from generate_series(1, $2::int) i`
	var at time.Time
	if err := o.Pool.QueryRow(o.t.Context(), publish, prefix, n).Scan(&at, nil); err != nil {
		o.t.Fatal(err)
	}
	return at.UTC().Format(time.RFC3339Nano)
}

func (o *operatedMesh) pausedSubscriber(name string, more ...mesh.Subscription) {
	topic := mesh.Topic[struct{}]{Type: "member.joined", AggregateType: "member"}
	m, _ := o.Handle(append(more, mesh.Handle(topic.Subscriber(name, mesh.FromOldest), func(context.Context, mesh.Delivery[struct{}]) error { return nil }))...)
	if err := engine.Of(m).WaitStarted(o.t.Context()); err != nil {
		o.t.Fatal(err)
	}
	o.expect(exitOK, "is paused", "", "subs pause "+name+" --until 1h")
}

func TestOneCommandDropsAnImportBehindABacklog(t *testing.T) {
	t.Parallel()
	const good, bad = 30, 100
	o := operated(t)
	o.Tuning.CopyBatch, o.Tuning.MaxUnsettled = 5, 10
	o.pausedSubscriber("sms", mesh.Tap("stats", mesh.Handle(mesh.RawRoute("sms", mesh.AnyType), func(context.Context, mesh.Delivery[[]byte]) error { return nil })))
	o.Relay(outbox.RelayConfig{})
	o.publishMembers("good", good)
	since := o.publishMembers("bad", bad)
	later := meshtest.Event("sms")
	later.NotBefore = time.Now().Add(time.Hour)
	o.Write(later)

	skip := "events skip --subscriber sms --status waiting --since " + since
	meshtest.Await(t, "the admin server to know the new tap", func() bool {
		_, _, errs := runCommand(t, strings.Fields(skip+" --dry-run")...)
		return strings.Contains(strings.Join(strings.Fields(errs), " "), "the tap stats")
	})
	o.expect(exitOK, "0 events would be skipped", "published events that the relay has not copied", skip+" --dry-run")
	code, shown := screenOf(t, skip+" --yes")
	shown = strings.Join(strings.Fields(shown), " ")
	for _, text := range []string{"The relay is copying", fmt.Sprint(bad, " skipped"), "the tap stats", "1 matching event scheduled"} {
		if code != exitOK || !strings.Contains(strings.ReplaceAll(shown, ",", ""), text) {
			t.Errorf("exit code %d; want 0, and %q", code, text)
		}
	}
	var skipped, wrong int
	err := o.Pool.QueryRow(t.Context(), `select count(*), count(*) filter (where aggregate_id not like 'bad-%') from mesh.outbox where consumer = 'sms' and status = 'skipped'`).Scan(&skipped, &wrong)
	if err != nil || skipped != bad || wrong > 0 {
		t.Errorf("%d events were skipped, %d of them good ones; want the %d bad ones: %v", skipped, wrong, bad, err)
	}
	badMember := regexp.MustCompile(`\bbad-`) // a UUID may contain "bad-" too
	if _, out := screenOf(t, "events ls --until "+since); !strings.Contains(out, "good-") || badMember.MatchString(out) {
		t.Errorf("--until must list only the earlier events:\n%s", out)
	}
	o.expect(exitOK, "good-30", "", "events ls --all --since "+since) // a script that polls sees late copies
	o.await("stats-on-sms", "events ls --subscriber stats")
}

func TestTraceFindsAMemberByMailAddressAndLeavesOutTheImport(t *testing.T) {
	t.Parallel()
	o := operated(t)
	o.pausedSubscriber("sms")
	o.Relay(outbox.RelayConfig{})
	o.publishMembers("m", 40)
	o.AwaitCount(outbox.StatusDispatching, 40)
	for _, list := range []string{"events", "published"} {
		if out := o.expect(exitOK, "member/m-17", "", list+" ls --payload-text M17@example.com"); strings.Count(out, "\n") != 2 {
			t.Errorf("want one event:\n%s", out)
		}
	}
	if out := o.expect(exitOK, "m-17", "", "events ls --payload-text m17@ --export jsonl"); strings.Count(out, "\n") != 1 {
		t.Errorf("want one event in the export:\n%s", out)
	}
	if code, shown := screenOf(t, "trace m17@example.com"); code != 3 || strings.Count(shown, "member/m-17") != 1 {
		t.Errorf("exit code %d; want 3, and the member once", code)
	}
	awaitScreen(t, "trace nobody@example.com", "All payloads were searched.")
	if shown := awaitScreen(t, "trace member/m-17", "The request has other steps too"); strings.Count(shown, "handler sms") != 1 {
		t.Error("want only the member's own handler")
	}
	request := answers[client.TraceTree](o, exitOK, "trace --tree m-17")[0].Nodes[0].TraceId
	if shown := onScreen(t, "trace "+request); strings.Count(shown, "handler sms") != 40 {
		t.Error("the request lacks the other members")
	}
}
