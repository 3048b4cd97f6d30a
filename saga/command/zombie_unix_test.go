//go:build full && unix

package command_test

import (
	"strings"
	"syscall"
	"testing"
	"time"

	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/saga/command"
)

// A process that was stopped over its lease, while another one executed the command, writes nothing when it goes on.
func TestProcessThatWasStoppedOverItsLeaseWritesNothing(t *testing.T) {
	t.Parallel()
	e := start(t)
	id := e.enqueue(doing("wait")).ID
	p := e.child(childSpec{Lease: 2 * time.Second})
	meshtest.Await(t, "the handler to run", func() bool { return p.noted("start", id) > 0 })
	if err := p.cmd.Process.Signal(syscall.SIGSTOP); err != nil {
		t.Fatal(err)
	}
	zombie := e.get(id) // a stall may have cost it a lease before
	_, stop := e.execute(quick(), command.OnRaw("payment", "payment.refund", nothing))
	done := e.awaitStatus(id, command.StatusSucceeded)
	stop()
	_, revision, err := e.Get(t.Context(), id)
	if err != nil || done.Epoch <= zombie.Epoch || done.RetryCount != zombie.RetryCount+1 || done.Attempts[zombie.RetryCount].ErrorCode != command.CodeClaimExpired {
		t.Errorf("got %+v, %v; want a newer epoch and one more failure, with code claim_expired", done, err)
	}
	if err := p.cmd.Process.Signal(syscall.SIGCONT); err != nil {
		t.Fatal(err)
	}
	meshtest.Await(t, "its result to be dropped", func() bool { return strings.Contains(p.logged(), "its result is dropped") })
	if _, after, err := e.Get(t.Context(), id); err != nil || after != revision {
		t.Errorf("the document was written again: %v", err)
	}
}
