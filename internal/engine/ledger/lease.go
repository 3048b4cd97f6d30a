package ledger

import (
	"context"
	"time"
)

// A LeaseDocument is the stored lease of an ordered subscription. Its holder is the active process.
type LeaseDocument struct {
	Holder   string           `json:"holder"` // random id of the process that holds the lease
	Instance string           `json:"instance"`
	Epoch    uint64           `json:"epoch"` // incremented for each new holder
	Released bool             `json:"released,omitempty"`
	Since    time.Time        `json:"since"`
	Waiting  map[string]int   `json:"waiting,omitempty"` // number of events waiting behind each failed event, by its id
	Needs    *RequiredHandler `json:"needs,omitempty"`   // the handler that the next holder needs; set only on release

	CutOff    bool   `json:"cutOff,omitempty"`    // the holder cannot use its handlers' database
	Successor string `json:"successor,omitempty"` // a standby that can; it writes its id here, which ends the lease
}

// A RequiredHandler names the handler that the next holder of a lease must have.
type RequiredHandler struct {
	Consumer string `json:"consumer"`
	Type     string `json:"type"`
}

// LeaseKey is the key of an ordered subscription's lease.
func LeaseKey(subscription string) string { return subscription + ".order.lease" }

// ReadLease returns nil and no error if the lease was never held.
func (l *Ledger) ReadLease(ctx context.Context, subscription string) (*LeaseDocument, uint64, error) {
	var doc *LeaseDocument
	revision, _, err := l.Load(ctx, LeaseKey(subscription), &doc)
	return doc, revision, err
}
