package meshtype

import "time"

// A Checkpoint is the stored position of a durable, in the KV bucket mesh-floors under the durable's name. A
// durable that was deleted, or that its server set back, goes on behind it instead of running
// everything again, as long as the stream is the same one. Events handled since the checkpoint run again.
type Checkpoint struct {
	Subscription  string    `json:"subscription"`
	Kind          string    `json:"kind"`
	Consumers     []string  `json:"consumers"`
	Ordered       bool      `json:"ordered,omitempty"`    // the subscription's setting
	StreamCreated time.Time `json:"streamCreated"`        // tells a stream from one that took its place
	Seq           uint64    `json:"seq"`                  // of the stream; up to here everything is answered for good
	At            time.Time `json:"at"`                   // by the server's clock
	PausedUntil   time.Time `json:"pausedUntil,omitzero"` // by an operator, see mesh.Mesh.PauseSubscription
	Ahead         *Ahead    `json:"ahead,omitempty"`      // of a tap that lags
	Gaps          []Gap     `json:"gaps,omitempty"`       // of a tap, the latest 100
	// Counted is the sequence up to which gaps count the events that a tap missed when the stream was trimmed, by consumer.
	Counted   map[string]uint64 `json:"counted,omitempty"`
	Renames   []Rename          `json:"renames,omitempty"`   // of the subscription, the oldest first
	RenamedTo string            `json:"renamedTo,omitempty"` // the subscription that took this one's place
}

// A Rename is an entry in a checkpoint's ledger: the name that the subscription had before.
type Rename struct {
	From string    `json:"from"`
	At   time.Time `json:"at"`
}

// A Gap is a part of the events stream that was trimmed, or purged by hand, before a tap had
// handled it: nothing is held back for taps. It stays in the tap's checkpoint until it was refilled from the outbox.
//
// The relay announces each trim, whether the tap runs or not; the count is then an upper bound,
// since the tap may still get some of the messages. A lagging tap detects other purges when it runs and when it
// starts: of the messages that it last knew of, those neither delivered nor stored any more are lost. There a message
// that was delivered twice, or was just being delivered when the tap last looked, hides a lost one, and a message that
// was both published and purged while the tap did not run is not seen.
type Gap struct {
	Consumers  []string  `json:"consumers"` // those of the tap that lost messages, as far as is known
	From       uint64    `json:"from"`      // in the stream; the lost messages lie between, both included
	To         uint64    `json:"to"`
	Count      uint64    `json:"count"` // of lost messages
	Since      time.Time `json:"since"` // none of them was published before
	Until      time.Time `json:"until"` // nor after
	Open       []string  `json:"open"`  // of the consumers, those that were not refilled
	RefilledAt time.Time `json:"refilledAt,omitzero"`
}

// Ahead is a tap's last known state of its pending messages.
type Ahead struct {
	Durable    time.Time `json:"durable"`    // when it was made
	Deliveries uint64    `json:"deliveries"` // of the durable until then
	Delivered  uint64    `json:"delivered"`  // the last message delivered
	Pending    uint64    `json:"pending"`    // not delivered, up to Last
	Last       uint64    `json:"last"`       // the stream's last message then
	Removed    uint64    `json:"removed"`    // messages that the stream had lost by then
	Since      time.Time `json:"since"`      // none of the pending was published before
}
