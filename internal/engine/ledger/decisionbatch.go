package ledger

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"github.com/google/uuid"
	"github.com/nats-io/nats.go"

	"jetmesh/internal/engine/meshtype"
)

// maxDecisionBatch limits the decisions in one message, which keeps it below the smallest supported max_payload.
const maxDecisionBatch = 500

// maxReadBatch limits the record reads that one call has in flight.
const maxReadBatch = 500

// decideTimeout limits the time from opening decisions to storing their last record. It is half the time after which
// other processes treat a decision without a record as abandoned.
const decideTimeout = 30 * time.Second

// A Recorded is a failure record and the revision at which it was read; nil and 0 where there is none.
type Recorded struct {
	*meshtype.Record
	Revision uint64
	Err      error // [meshtype.ErrUnreadable] if this record does not decode
}

// Records reads the failure records of events of one subscription, in the order of the ids, from the leader.
func (l *Ledger) Records(ctx context.Context, subscription string, eventIDs []string) ([]Recorded, error) {
	list := make([]Recorded, len(eventIDs))
	for from := 0; from < len(list); from += maxReadBatch {
		to := min(from+maxReadBatch, len(list))
		if err := l.readMany(ctx, subscription, eventIDs[from:to], list[from:to]); err != nil {
			return nil, err
		}
	}
	return list, nil
}

// DecideMany is [Ledger.Decide] for many records of one subscription, using fewer messages. errs has one entry per
// record. Set passing if no event can still arrive as a first delivery of an older generation; see [Decision].Passing.
// opened has one decision per batch, for [Ledger.CloseDecision].
func (l *Ledger) DecideMany(ctx context.Context, list []Recorded, passing bool) (opened []Decision, errs []error) {
	ctx, cancel := context.WithTimeout(ctx, decideTimeout)
	defer cancel()
	for part := range slices.Chunk(list, maxDecisionBatch) {
		d := decisionOf(part[0].Record)
		d.At = l.bus.Now()
		d.Batch = "batch-" + uuid.NewString()
		d.Passing = passing
		open, results := l.decide(ctx, d, part...)
		errs = append(errs, results...)
		if open {
			opened = append(opened, d)
		}
	}
	return opened, errs
}

func decisionOf(r *meshtype.Record) Decision {
	return Decision{Subscription: r.Subscription, EventID: r.EventID, Generation: r.Generation, At: r.UpdatedAt}
}

// decide opens a decision about records, then stores each by compare-and-set.
func (l *Ledger) decide(ctx context.Context, d Decision, list ...Recorded) (opened bool, errs []error) {
	w := storedDecisions{Decision: d, Batch: d.Batch, Passing: d.Passing}
	msgs := make([]*nats.Msg, len(list))
	for i, r := range list {
		data, err := l.encode(r.Record)
		if err != nil {
			return false, slices.Repeat([]error{err}, len(list))
		}
		msgs[i] = l.Message(RecordKey(r.Record), data, r.Revision)
		if d.Batch != "" {
			w.EventID = ""
			w.EventIDs = append(w.EventIDs, r.EventID)
			w.Generations = append(w.Generations, r.Generation)
		}
	}
	if err := l.openDecision(ctx, w); err != nil {
		return false, slices.Repeat([]error{err}, len(list))
	}
	_, errs = l.bus.JS.PublishAll(ctx, msgs...)
	for i, r := range list {
		errs[i] = l.Explain("write", RecordKey(r.Record), errs[i])
	}
	return true, errs
}

func (l *Ledger) openDecision(ctx context.Context, w storedDecisions) error {
	data, err := json.Marshal(w)
	if err != nil {
		return fmt.Errorf("mesh: encode decisions: %w", err)
	}
	return l.bus.JS.PublishWithRetry(ctx, &nats.Msg{Subject: l.DecisionSubject(w.Subscription, cmp.Or(w.Batch, w.EventID)), Data: data})
}

// storedDecisions is the stored form: one decision, or a batch of them.
type storedDecisions struct {
	Decision
	Batch       string   `json:"batch,omitempty"`
	Passing     bool     `json:"passing,omitempty"`
	EventIDs    []string `json:"eventIds,omitempty"`
	Generations []int    `json:"generations,omitempty"`
}

// parseDecisions returns nothing for invalid data.
func parseDecisions(data []byte) (list []Decision) {
	var w storedDecisions
	switch {
	case json.Unmarshal(data, &w) != nil:
	case w.Batch == "" && w.EventID != "":
		w.At = w.At.UTC()
		list = append(list, w.Decision)
	case len(w.EventIDs) == len(w.Generations):
		for i, id := range w.EventIDs {
			d := w.Decision
			d.At = d.At.UTC()
			d.EventID = id
			d.Generation = w.Generations[i]
			d.Batch = w.Batch
			d.Passing = w.Passing
			list = append(list, d)
		}
	}
	return list
}
