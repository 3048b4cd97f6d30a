//go:build full

package cli

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"jetmesh/admin/client"
	"jetmesh/cmd/jetmesh/internal/operate"
)

// A command is written, failed, replayed, done by hand and refused what its state forbids, and each exit code says which.
func TestCommandsAreOperated(t *testing.T) {
	t.Parallel()
	o := operated(t)
	raw := `{ "amount": 12.50,  "note": "<\u001b[2J>" }`
	written := answers[client.CommandEnqueued](o, exitOK, "commands enqueue --subscriber refunds --type refund --key refunds:payment:refund:P-1 --aggregate-type Order --aggregate-id O/1 --header a=b --max-attempts 3 --payload", raw)
	if len(written) != 1 || written[0].Existing || written[0].Record.Status != "pending" || written[0].Record.MaxRetries != 3 || written[0].Record.Headers["a"] != "b" {
		t.Fatalf("want one new pending command with 3 retries and the header a=b, got %+v", written)
	}
	id := written[0].Record.Id
	o.expect(exitOK, "already existed", "another payload", "commands enqueue --subscriber refunds --type refund --aggregate-type Order --aggregate-id O/1 --key refunds:payment:refund:P-1 --payload 1")
	o.await(id, "commands ls --subscriber refunds --status pending --since 1h")
	shown := answers[commandDocument](o, exitOK, "commands show "+id)
	if len(shown) != 1 || shown[0].Id != id || shown[0].IdempotencyKey != "refunds:payment:refund:P-1" || !strings.Contains(string(shown[0].Payload), `12.50`) {
		t.Errorf("want command %s with its key and the payload 12.50, got %+v", id, shown)
	}
	table := o.expect(exitOK, "Order/O/1", "", "commands show "+id)
	_, etag, _ := strings.Cut(table, "etag")
	etag, _, _ = strings.Cut(strings.TrimSpace(etag), "\n")
	if shown[0].ETag != etag || etag == "" {
		t.Errorf("etag %q in JSON, %q in the table", shown[0].ETag, etag)
	}

	o.expect(operate.ExitConflict, "", "command "+id, "commands fail "+id+" --if-match", `"other"`)
	o.expect(exitOK, "command "+id+" is failed, failed 1 of 3 times", "", "commands fail "+id+" --error-code no_money --error-message", "account \x1b[2J closed", "--if-match", strings.Trim(etag, `"`))
	o.await(`no_money: account \x1b[2J closed`, "commands ls --status failed")
	o.await("refunds", "commands summary")
	if page := answers[client.CommandPage](o, exitOK, "commands ls --all --limit 1 --type refund"); len(page) != 1 || len(page[0].Items) != 1 || page[0].Items[0].ErrorMessage != "account \x1b[2J closed" {
		t.Errorf("want one command with the unescaped error message, got %+v", page)
	}
	o.expect(exitOK, "command "+id+" is pending", "", "commands replay "+id+" --reset-attempts --reason again")
	o.expect(exitOK, "command "+id+" is running", "", "commands running "+id)
	o.expect(exitOK, "command "+id+" is succeeded", "", "commands mark-handled "+id)
	for _, action := range []string{"skip", "fail", "replay"} {
		if p := o.problems(operate.ExitConflict, "commands "+action+" "+id); len(p) != 1 || p[0].Code != "illegal_transition" || p[0].CurrentStatus != "succeeded" || p[0].Target != "command "+id {
			t.Errorf("%s: got %+v, want illegal_transition for the succeeded command %s", action, p, id)
		}
	}
	o.expect(operate.ExitNotFound, "", "command nobody", "commands show nobody")
	o.expect(exitUsage, "", "--status must be waiting, running, retrying", "commands ls --status dispatched") // an event's

	// Some are done, some refused.
	other := answers[client.CommandEnqueued](o, exitOK, "commands enqueue --subscriber refunds --type refund --aggregate-type Order --aggregate-id O/2 --payload {}")[0].Record.Id
	p := o.problems(operate.ExitPartial, "commands skip "+id+" "+other+" nobody "+other)
	codes := []string{}
	for _, p := range p {
		codes = append(codes, p.Code)
	}
	if !slices.Equal(codes, []string{"illegal_transition", "not_found", "partial"}) {
		t.Errorf("want the codes illegal_transition, not_found and partial, got %+v", p)
	}
	o.expect(exitOK, "skipped", "", "commands show "+other)
	o.expect(operate.ExitConflict, "", "none of 2 commands was done", "commands skip "+id+" "+other)

	// One key, one effect: what is asked again gets the answer of the first time.
	again := answers[client.CommandEnqueued](o, exitOK, "commands enqueue --subscriber refunds --type refund --aggregate-type Order --aggregate-id O/3 --payload {} --idempotency-key once")
	if twice := answers[client.CommandEnqueued](o, exitOK, "commands enqueue --subscriber refunds --type refund --aggregate-type Order --aggregate-id O/3 --payload {} --idempotency-key once"); twice[0].Record.Id != again[0].Record.Id {
		t.Errorf("want the same command for the same idempotency key, got %+v, %+v", again, twice)
	}
}

// Who may not is told so, and the audit log keeps it.
func TestTokensDecideWhatTheCommandLineMay(t *testing.T) {
	t.Parallel()
	o := operated(t)
	file := filepath.Join(t.TempDir(), "token")
	if err := os.WriteFile(file, []byte(o.token("outbox:compensation-command:view")+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	o.expect(exitOK, "ID", "", "commands ls --token-file "+file) // before the variable's
	o.expect(operate.ExitDenied, "", "permission_denied", "commands skip x --reason because --token-file "+file)
	o.expect(operate.ExitDenied, "", "not tried", "commands skip x y --token-file "+file)
	setVariable(t, "JETMESH_TOKEN", "jetmesh_wrong")
	o.expect(operate.ExitDenied, "", "JETMESH_TOKEN or --token-file", "commands ls")
	setVariable(t, "JETMESH_TOKEN", "")
	o.expect(operate.ExitDenied, "", "unauthenticated", "commands ls")
	setVariable(t, "JETMESH_TOKEN", o.token("*"))
	o.await("because", "audit --outcome refused --actor ann --target x")
	page := answers[client.AuditPage](o, exitOK, "audit --outcome refused --actor ann --all --limit 1")
	if len(page) != 1 || !slices.ContainsFunc(page[0].Items, func(e client.AuditEntry) bool {
		return e.Action == "skipCommand" && e.Reason == "because" && e.Target == "x"
	}) {
		t.Errorf("want the refused skipCommand on x with its reason, got %+v", page)
	}
	o.expect(exitUsage, "", "invalid_cursor", "audit --cursor forged")
}
