//go:build full

package cli

import (
	"context"
	"slices"
	"strings"
	"testing"

	"jetmesh/admin/client"
	"jetmesh/cmd/jetmesh/internal/settings"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/natstest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// A new command that connects to the servers itself must be added to one of the two lists. The admin server records
// the changes of all other commands.
//
//test:slow
func TestEveryDirectCommandThatChangesSomethingIsAudited(t *testing.T) {
	t.Parallel()
	changes := []struct{ line, action string }{
		{"subs resend mail --subscriber mail --from 1h --owner", "refillSubscription"},
		{"subs set mail --ack-wait 45s", "setSubscription"},
		{"subs filter mail --subscribers mail,sms --force", "filterSubscription"},
		{"subs rename mail post --force", "renameSubscription"},
		{"subs move post mailer --no-inbox", "moveSubscription"},
		{"topics subscribe mail order.placed --from now", "subscribeToTopic"},
		{"topics rebuild nobody --from oldest --yes", "rebuildSubscriber"},
		{"topics rebuild nobody --cancel", "cancelReset"},
		{"topics retain order.placed forever", "setTopicRetention"},
		{"topics unsubscribe mail order.placed", "unsubscribeFromTopic"},
		{"subs give-up parcels --yes", "giveUpConsumer"},
		{"subs rm mailer --yes --force", "removeSubscription"},
		{"outbox forget 0197c2f1-6d0e-7b3a-9c41-5e2f8a7d1b06 --yes", "forgetOutbox"},
		{"outbox keep-payloads once", "keepPayloads"},
		{"erase order nobody --yes", "eraseAggregate"},
		{"topology restore", "restoreTopology"},
		{"token create --name ci --permission viewer", "createToken"},
		{"token revoke mesh_abcdefghij_secret", "revokeToken"},
	}
	others := []string{
		"subs ls", "subs show", "topics ls", "doctor", "support", "token ls", "topology permissions", "topology server", // change nothing
		"setup", "topology apply", "topology copy", "migrate", "dev", "serve", "bench", "config", "version", // change no event or subscription
		"subs pause", "subs resume", "outbox retire", // call the admin API
		"outbox detach", // works on a clone, which has no mesh yet
		"recover",       // is audited; its own tests have the losses that it needs
		"outbox adopt",  // is audited; its own test has the copied database that it needs
	}
	for _, cmd := range settings.CommandsOf(newRoot(nil)) {
		path := strings.TrimPrefix(cmd.CommandPath(), "jetmesh ") + " "
		group, _, _ := strings.Cut(path, " ")
		remote := cmd.Flag(settings.AdminURLFlag) != nil && !slices.Contains([]string{"subs", "topics", "outbox", "erase", "doctor"}, group)
		listed := slices.ContainsFunc(others, func(other string) bool { return strings.HasPrefix(path, other+" ") }) ||
			slices.ContainsFunc(changes, func(c struct{ line, action string }) bool { return strings.HasPrefix(c.line+" ", path) })
		if cmd.IsAvailableCommand() && !cmd.HasSubCommands() && !remote && !listed {
			t.Errorf("does `jetmesh %s` write to the audit log? Add it to a list", path)
		}
	}

	server, nc := natstest.Start(t)
	o := operatedOn(t, meshtest.On(t, pgtest.Pool(t, meshtest.Migrate), nc))
	o.Relay(outbox.RelayConfig{})
	_, stop := o.Handle(mesh.Handle(mesh.RawRoute("mail", mesh.AnyType), func(context.Context, mesh.Delivery[[]byte]) error { return nil }))
	o.AwaitStatus(o.Write(meshtest.Event("mail"), meshtest.Event("parcels"))[0].Row.ID, outbox.StatusDispatched)
	stop()
	for _, c := range changes {
		code, out, errs := runCommand(t, append(strings.Fields(c.line), "--reason", c.line, "--nats-url", server.URL(), "--database-url", o.Pool.Config().ConnString())...)
		entries := answers[client.AuditPage](o, exitOK, "audit ls")[0].Items
		if len(entries) == 0 || entries[0].Action != c.action || entries[0].Reason != c.line || !strings.HasPrefix(entries[0].Actor, "shell:") || (entries[0].Outcome == "ok") != (code == exitOK) {
			t.Errorf("jetmesh %s: exit code %d, %s%s; the log has %+v", c.line, code, out, errs, entries[:min(len(entries), 1)])
		}
	}

	if log := o.expect(exitOK, "", "", "audit ls -o json"); strings.Count(log, "_secret") > 1 { // the reason has it once
		t.Errorf("the log has a token that was given in place of its id: %s", log)
	}

	if err := o.admin.Service.Mesh.JetStream().DeleteStream(t.Context(), "MESH_AUDIT"); err != nil {
		t.Fatal(err)
	}
	o.Write(meshtest.Event("parcels"))
	o.expect(exitOK, "1 event skipped", "missing from the audit log", "subs give-up parcels --yes", "--nats-url", server.URL(), "--database-url", o.Pool.Config().ConnString())
}
