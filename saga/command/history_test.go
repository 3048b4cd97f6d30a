//go:build full

package command_test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/mesh"
	"jetmesh/saga/command"
)

// A random history: executors in processes that are killed, and operators that decide at random. Each key is applied, none that
// succeeded is lost, retryCount is the number of failures, and the terminal rules hold.
func TestRandomHistoryOfKillsAndOperators(t *testing.T) {
	t.Parallel()
	seed := rand.Uint64()
	t.Logf("seed %d", seed)
	random := rand.New(rand.NewPCG(seed, 0))
	e := start(t)
	e.ClaimTimeout = time.Second
	journal := t.TempDir() + "/journal"
	spec := childSpec{Journal: journal, Lease: 2 * time.Second}
	children := []*child{e.child(spec), e.child(spec)}
	here := childSpec{Journal: journal, Tame: true}
	cfg := quick()
	cfg.ClaimTimeout = time.Second
	cfg.Concurrency = 1
	e.execute(cfg, command.On("payment", "payment.refund", here.handle))

	watched := map[string][]command.Command{}
	var ids []string
	byHand := map[string]int{} // failures that operators made
	enqueue := func(do string) {
		c := doing(do)
		c.IdempotencyKey = fmt.Sprintf("refund-%d", len(ids))
		ids = append(ids, e.enqueue(c).ID)
		e.enqueue(c)
	}
	kills := 0
	for step := range 240 {
		switch n := random.IntN(10); {
		case n < 2 && len(ids) < 20 || len(ids) == 0:
			enqueue([]string{"ok", "ok", "fail once", "kill"}[random.IntN(4)])
		case step%40 == 39: // a process, in the middle of its work if it gets some
			p := children[kills%len(children)]
			kills++
			for range 4 {
				enqueue("slow")
			}
			at := fmt.Sprintf("-%d-", p.cmd.Process.Pid)
			meshtest.Await(t, "work to be taken", func() bool {
				taken := 0
				for _, id := range ids[len(ids)-4:] {
					c := e.get(id)
					if strings.Contains(c.LockedBy, at) {
						return true
					}
					if c.Status != command.StatusPending {
						taken++
					}
				}
				return taken == 4
			})
			p.kill()
			p.start()
		default:
			id := ids[random.IntN(len(ids))]
			if op := operations[random.IntN(len(operations))]; n < 6 {
				before := e.get(id)
				after, _, err := op.do(e.Commands, t.Context(), id, command.Action{By: "ada", ResetRetries: random.IntN(2) == 0})
				refused := (*command.StateError)(nil)
				switch {
				case err == nil && op.name == "fail":
					byHand[id]++
				case err != nil && !errors.As(err, &refused):
					t.Fatalf("%s: got %v, want nil or a StateError", op.name, err)
				}
				if before.Status == command.StatusSucceeded && (err == nil || after.Status != command.StatusSucceeded) {
					t.Errorf("%s of what had succeeded: %+v, %v", op.name, after, err)
				}
				if before.Status == command.StatusSkipped && op.name == "succeed" && err == nil {
					t.Errorf("what was skipped is marked as done")
				}
			}
			watched[id] = append(watched[id], e.get(id))
		}
	}
	// The faults end: everything gets to its end, by an operator where the budget is spent.
	for _, p := range children {
		p.kill()
		p.spec.Tame = true
		p.start()
	}
	for _, id := range ids {
		var end command.Command
		meshtest.Await(t, "command "+id+" to be settled", func() bool {
			end = e.get(id)
			if end.Status == command.StatusFailed {
				if _, _, err := e.Replay(t.Context(), id, command.Action{}); err != nil && !errors.As(err, new(*command.StateError)) {
					t.Errorf("Replay: got %v, want nil or a StateError", err)
				}
			}
			return end.Status == command.StatusSucceeded || end.Status == command.StatusSkipped
		})
		watched[id] = append(watched[id], end)
		attempts, byHandler := 0, false
		if n := len(end.Attempts); n > 0 {
			attempts = end.Attempts[n-1].Number
			byHandler = end.Status == command.StatusSucceeded && end.Attempts[n-1].ErrorCode == ""
			if slices.ContainsFunc(end.Attempts[:n-1], func(a mesh.Attempt) bool { return a.ErrorCode == "" }) {
				t.Errorf("an attempt succeeded before the last one: %+v", end)
			}
		}
		failures := attempts + byHand[id]
		if byHandler {
			failures--
		}
		if end.RetryCount != failures {
			t.Errorf("retryCount %d after %d attempts and %d failures by hand: %+v", end.RetryCount, attempts, byHand[id], end)
		}
		if applied := noted(journal, "applied", id); byHandler && applied == 0 {
			t.Errorf("succeeded and was not applied: %+v", end)
		}
		for i, c := range watched[id][1:] {
			before := watched[id][i]
			if c.Epoch < before.Epoch || c.RetryCount < before.RetryCount || before.Status == command.StatusSucceeded && c.Status != command.StatusSucceeded ||
				before.Status == command.StatusSkipped && c.Status != command.StatusSkipped && c.Epoch == before.Epoch {
				t.Errorf("changed from %+v\nto %+v\nwant no lower epoch or retry count, no change after success, and a new epoch after a skip", before, c)
			}
		}
	}
}
