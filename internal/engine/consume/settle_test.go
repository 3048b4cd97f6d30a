package consume

import (
	"cmp"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"jetmesh/internal/engine/invoke"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/eventstate"
	"jetmesh/mesh"
)

func TestPlanFollowsFromRecordAndResult(t *testing.T) {
	now := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	failure, fatal := invoke.Failed("broken", "no"), invoke.Failed("broken", "never")
	fatal.Permanent = true
	postponed := &invoke.Failure{Postponed: true, Delay: time.Hour, Why: eventstate.WaitPostponed}
	failedElsewhere := &meshtype.Record{
		Status: meshtype.RecordFailed, RetryCount: 1, MaxRetries: 3, NextRetryAt: now.Add(time.Minute), ErrorCode: "broken",
		Attempts: []mesh.Attempt{{Number: 1, Instance: "other", ErrorCode: "broken"}},
	}
	for name, c := range map[string]struct {
		result  result
		writes  []storeResult    // the results of the plans that store a record
		found   *meshtype.Record // after a conflict
		counts  attemptKind
		answer  answer
		attempt int // of the outcome; 0 for none
		inRow   bool
	}{
		"success":                     {counts: attemptSucceeded, answer: ack, attempt: 1},
		"success after a cut-off":     {result: result{interrupted: true}, writes: []storeResult{storeDone}, counts: attemptSucceeded, answer: ack, attempt: 1},
		"failure":                     {result: result{failure: failure}, writes: []storeResult{storeDone}, counts: attemptFailed, answer: nakUntilDue, attempt: 1},
		"failure after a cut-off":     {result: result{failure: failure, interrupted: true}, counts: attemptUncounted, answer: nak},
		"failure at shutdown":         {result: result{failure: failure, stopped: true}, counts: attemptUncounted, answer: nak},
		"failure without room":        {result: result{failure: failure}, writes: []storeResult{storeFull}, counts: attemptFailed, answer: ack, attempt: 1, inRow: true},
		"last failure":                {result: result{failure: fatal}, writes: []storeResult{storeDone}, counts: attemptDead, answer: terminate, attempt: 1},
		"last failure without room":   {result: result{failure: fatal}, writes: []storeResult{storeFull}, counts: attemptDead, answer: terminate, attempt: 1},
		"postponement":                {result: result{failure: postponed}, counts: attemptUncounted, answer: ack, attempt: 1, inRow: true},
		"failure that counts already": {result: result{failure: failure}, writes: []storeResult{storeConflict}, found: failedElsewhere, counts: attemptUncounted, answer: nakUntilDue, attempt: 1},
		"success beside a failure":    {result: result{interrupted: true}, writes: []storeResult{storeConflict, storeDone}, found: failedElsewhere, counts: attemptSucceeded, answer: ack, attempt: 2},
		"failure of a skipped event":  {result: result{failure: failure}, writes: []storeResult{storeConflict}, found: &meshtype.Record{Generation: 1}, counts: attemptUncounted, answer: ack},
	} {
		t.Run(name, func(t *testing.T) {
			a := &facts{
				sub: &Subscription{Name: "orders", MaxRetries: 3}, instance: "this", msg: message{raw: new(nats.Msg)},
				event: mesh.Event{ID: "e1", Source: "outbox"}, attempt: 1,
			}
			res := c.result
			res.now = now
			p := a.decide(res)
			for _, stored := range c.writes {
				if p.store == nil || p.answer != noAnswer {
					t.Fatalf("got %+v, want a plan that only stores a record", p)
				}
				a.attempt = cmp.Or(p.attempt, a.attempt)
				a.record = map[storeResult]*meshtype.Record{storeDone: p.store, storeConflict: c.found}[stored]
				res.tried, res.stored = p.store, stored
				p = a.decide(res)
			}
			if p.store != nil || p.counts != c.counts || p.answer != c.answer || p.outcome.Attempt != c.attempt || p.outcome.Postponed != c.inRow {
				t.Errorf("got %+v", p)
			}
		})
	}
}
