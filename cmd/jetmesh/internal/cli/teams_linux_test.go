//go:build full

package cli

import (
	"context"
	"errors"
	"strings"
	"testing"

	"jetmesh/admin"
	"jetmesh/cmd/jetmesh/internal/operate"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

//test:slow
func TestTeamOperatesItsSubscriberInAnotherOutbox(t *testing.T) {
	t.Parallel()
	depot := operated(t, func(cfg *admin.Config) { cfg.OutboxName = "depot" })
	o := operatedOn(t, meshtest.On(t, pgtest.Pool(t, meshtest.Migrate), depot.NC), func(cfg *admin.Config) { cfg.OutboxName = "shop" })
	o.Relay(outbox.RelayConfig{})
	depot.Relay(outbox.RelayConfig{})
	ids := map[string]string{}
	for consumer, text := range map[string]string{"mail": "the mailbox is full", "billing": "their secret"} {
		o.runService(consumer+"-service", func(context.Context, mesh.Delivery[[]byte]) error { return mesh.Permanent(errors.New(text)) }, consumer)
		ids[consumer] = depot.Write(mesh.Event{Consumer: consumer, Type: "order.placed", AggregateType: "order", AggregateID: "O-1", Payload: []byte(`"` + text + `"`)})[0].Row.ID
		depot.AwaitStatus(ids[consumer], outbox.StatusFailed)
	}
	o.await("billing", "dead ls")
	setVariable(t, "JETMESH_TOKEN", o.token("operator@mail"))
	awaitScreen(t, "overview", "1 problem needs attention", "the mailbox is full", "Only these subscribers were checked: mail.", "All 2 outboxes answered")
	o.await("mail", "dead ls")
	awaitScreen(t, "subs show billing", "0 waiting, 0 running, 0 retrying, 1 exhausted")
	awaitScreen(t, "subs show mail", "process mail-service-1") // the server reads the processes less often than the failures

	ours, theirs := ids["mail"], ids["billing"]
	for _, c := range []struct {
		line, want string
		code       int
	}{
		{"overview", "--outbox depot", exitOK},
		{"events ls", ours, exitOK},
		{"events show " + ours, "the mailbox is full", exitOK},
		{"events summary --errors --outbox depot", "the mailbox is full", exitOK},
		{"dead ls", "mail", exitOK},
		{"subs ls", "billing", exitOK},
		{"subs show mail", "process mail-service-1", exitOK},
		{"subs show billing", "only for other subscribers", exitOK},
		{"subs pause mail --until 1h", "is paused", exitOK},
		{"events replay " + ours, "is waiting", exitOK},
		{"events skip --status waiting --subscriber mail --outbox depot --yes", "1 skipped", exitOK},
		{"jobs ls", "skip", exitOK},
		{"subs resume mail --yes", "was resumed", exitOK},
		{"events show " + theirs, "outbox:event:view@billing, and has it only for mail", operate.ExitDenied},
		{"events skip " + theirs, "@billing", operate.ExitDenied},
		{"events ls --subscriber billing", "outbox:event:view@billing", operate.ExitDenied},
		{"dead ls --subscriber billing", "outbox:dead-letter:view@billing", operate.ExitDenied},
		{"subs pause billing --until 1h", "outbox:subscription:update@billing", operate.ExitDenied},
		{"trace " + ours, "needs it for all subscribers", operate.ExitDenied},
	} {
		code, screen := screenOf(t, c.line)
		screen = strings.Join(strings.Fields(screen), " ")
		if code != c.code || !strings.Contains(screen, c.want) || strings.Contains(screen, "their secret") || strings.Contains(screen, "warning") || strings.Contains(screen, "is not running") {
			t.Errorf("jetmesh %s: got code %d and %q; want code %d and %q", c.line, code, screen, c.code, c.want)
		}
	}
}
