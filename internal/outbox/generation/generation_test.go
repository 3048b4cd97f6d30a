package generation

import (
	"cmp"
	"testing"

	"jetmesh/internal/engine/meshtype"
	"jetmesh/mesh"
)

// Results other than a generation.
const (
	stays   = -1
	follows = -2
)

func TestRulesSideBySide(t *testing.T) {
	record := func(status string, generation int) *meshtype.Record {
		return &meshtype.Record{Status: status, Generation: generation}
	}
	succeeded := record(meshtype.RecordDispatched, 4)
	succeeded.Attempts = []mesh.Attempt{{Generation: 4}}
	exhausted := record(meshtype.RecordFailed, 2)
	exhausted.Exhausted = true
	functionRan := *exhausted
	functionRan.OnExhausted = meshtype.Exhaustion{State: meshtype.ExhaustionRan, Generation: 2}

	// Every row is in generation 2. Each rule gets every case, even one that its caller would not select.
	for _, test := range []struct {
		name string
		in   situation
		want results
	}{
		{"pending", situation{status: "pending", ordered: true}, results{3, 3, 0, stays, 3}},
		{"sent", situation{}, results{3, 3, 0, stays, 3}},
		{"sent in order", situation{ordered: true}, results{3, 3, 0, 3, 3}},
		{"handled", situation{status: "dispatched"}, results{3, 3, 0, 3, 3}},
		{"success after a lost handover", situation{successIn: 3}, results{3, 3, 0, stays, 4}},
		{"exhausted without a record", situation{status: "failed", exhausted: true}, results{3, 3, 0, stays, stays}},
		{"success of an exhausted row", situation{status: "failed", exhausted: true, successIn: 2}, results{3, 3, 0, stays, 3}},

		{"started", situation{rec: record(meshtype.RecordStarted, 4)}, results{5, 5, 0, stays, 5}},
		{"started in an older generation", situation{rec: record(meshtype.RecordStarted, 1)}, results{3, 3, 0, stays, 3}},
		{"failure that the row lacks", situation{rec: record(meshtype.RecordFailed, 2)}, results{3, 3, 0, stays, 2}},
		{"retrying", situation{status: "failed", rec: record(meshtype.RecordFailed, 2)}, results{3, 3, 0, stays, stays}},
		{"retrying in order", situation{status: "failed", rec: record(meshtype.RecordFailed, 2), ordered: true}, results{3, 3, 0, 3, stays}},
		{"success of a retry", situation{status: "failed", rec: record(meshtype.RecordFailed, 2), successIn: 2}, results{3, 3, 0, stays, 3}},
		{"failed in a refill", situation{status: "dispatched", rec: record(meshtype.RecordFailed, 3)}, results{4, 4, 0, 4, follows}},
		{"exhausted", situation{status: "failed", rec: exhausted, ordered: true, forget: true}, results{3, 3, stays, stays, stays}},
		{"run of OnExhausted that the row lacks", situation{rec: &functionRan, transactional: true}, results{3, 3, stays, 3, 3}},

		{"recorded success", situation{rec: succeeded}, results{5, 5, stays, stays, stays}},
		{"recorded success in a transaction", situation{rec: succeeded, transactional: true}, results{5, 5, stays, 5, stays}},
		{"recorded success in order", situation{rec: succeeded, ordered: true}, results{5, 5, stays, 5, stays}},
		{"recorded success to forget", situation{rec: succeeded, forget: true}, results{5, 5, 5, stays, stays}},
		{"unrecorded success to forget", situation{forget: true}, results{3, 3, 1, stays, 3}},
		{"run to forget", situation{rec: record(meshtype.RecordStarted, 4), forget: true}, results{5, 5, 5, stays, 5}},

		{"skipped", situation{rec: record(meshtype.RecordSkipped, 3), ordered: true}, results{4, stays, stays, stays, follows}},
		{"skipped in an older generation", situation{rec: record(meshtype.RecordSkipped, 1), ordered: true}, results{3, stays, stays, 3, 2}},
		{"marked as handled", situation{rec: record(meshtype.RecordDispatched, 3), ordered: true, forget: true}, results{4, stays, stays, stays, follows}},
		{"replay that the row lacks", situation{rec: record(meshtype.RecordReplaying, 3), ordered: true}, results{4, 4, 0, stays, follows}},
		{"replay that was sent", situation{rec: record(meshtype.RecordReplaying, 2), ordered: true}, results{3, 3, 0, 3, 2}},
	} {
		if got := test.in.results(); got != test.want {
			t.Errorf("%s: got %+v, want %+v", test.name, got, test.want)
		}
	}
}

type results struct{ decision, ownerRefill, queueRefill, reopening, redelivery int }

type situation struct {
	status    string // default dispatching
	rec       *meshtype.Record
	successIn int // generation of a success that is about to be applied, or 0

	exhausted, ordered, transactional, forget bool
}

func (s situation) results() results {
	const row = 2
	status := cmp.Or(s.status, "dispatching")
	r := results{ForDecision(row, cmp.Or(s.rec, &meshtype.Record{})), stays, stays, stays, stays}
	if next, send := ForOwnerRefill(row, s.rec); send {
		r.ownerRefill = next
	}
	if next, recorded := ForQueueRefill(s.rec, s.forget); !recorded {
		r.queueRefill = next
	}
	lost := Lost{Generation: row, Status: status, Transactional: s.transactional, Ordered: s.ordered}
	if next, reopen := ForReopening(lost, s.rec); reopen {
		r.reopening = next
	}
	suspect := Suspect{Generation: row, Status: status, Exhausted: s.exhausted, Succeeded: s.successIn > 0, SucceededIn: s.successIn}
	switch next, action := ForRedelivery(suspect, s.rec); action {
	case Redeliver:
		r.redelivery = next
	case FollowRecord:
		r.redelivery = follows
	}
	return r
}
