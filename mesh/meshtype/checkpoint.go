package meshtype

import "time"

// A Checkpoint is the stored position of a durable, in the KV bucket mesh-floors under the durable's name. If the
// durable is deleted or its server resets it, delivery resumes after the checkpoint, provided that the stream is still
// the same. Events handled since the checkpoint run again.
type Checkpoint struct {
	Subscription  string    `json:"subscription"`
	Kind          string    `json:"kind"`
	Consumers     []string  `json:"consumers"`
	Ordered       bool      `json:"ordered,omitempty"`       // the subscription is Ordered
	HoldOnFailure bool      `json:"holdOnFailure,omitempty"` // the subscription has HoldOnFailure
	FairBy        string    `json:"fairBy,omitempty"`        // the subscription's FairBy
	StreamCreated time.Time `json:"streamCreated"`           // distinguishes the stream from a recreated one
	Seq           uint64    `json:"seq"`                     // stream sequence up to which every message is acked
	At            time.Time `json:"at"`                      // when it was saved, by the server's clock
	PausedUntil   time.Time `json:"pausedUntil,omitzero"`    // set by mesh.Mesh.PauseSubscription
	PausedBy      string    `json:"pausedBy,omitempty"`      // who set the pause through the admin API
	Service       string    `json:"service,omitempty"`       // the service that last started the subscription
	Ahead         *Ahead    `json:"ahead,omitempty"`         // pending messages; only for a lagging tap
	Gaps          []Gap     `json:"gaps,omitempty"`          // a tap's latest 100 ranges of missed events
	// Counted maps each consumer to the stream sequence up to which Gaps already counts the tap's trimmed events.
	Counted   map[string]uint64 `json:"counted,omitempty"`
	Renames   []Rename          `json:"renames,omitempty"`   // the subscription's former names, oldest first
	RenamedTo string            `json:"renamedTo,omitempty"` // the subscription that replaced this one
}

// A Rename records a former name of a subscription.
type Rename struct {
	From string    `json:"from"`
	At   time.Time `json:"at"`
}

// A Gap is a range of the events stream that was trimmed, or purged by hand, before a tap handled it. Trimming does not
// wait for taps. The gap stays open in the tap's checkpoint until it is refilled from the outbox.
//
// The relay records a gap before each trim, whether or not the tap is running. That count is an upper bound, because
// the tap may still receive some of the messages.
//
// A lagging tap detects other purges itself, at startup and while it runs: it counts the formerly pending messages that
// are now neither delivered nor stored. That count can be too low. A redelivery, or a delivery in flight at the last
// check, hides one lost message, and a message both sent and purged while the tap was down is not counted.
type Gap struct {
	Consumers  []string  `json:"consumers"` // the tap's consumers that may have lost messages
	From       uint64    `json:"from"`      // From and To are stream sequences, both inclusive
	To         uint64    `json:"to"`
	Count      uint64    `json:"count"` // number of lost messages
	Since      time.Time `json:"since"` // no lost message was sent before this time
	Until      time.Time `json:"until"` // no lost message was sent after this time
	Open       []string  `json:"open"`  // the Consumers that are not refilled yet
	RefilledAt time.Time `json:"refilledAt,omitzero"`
}

// Ahead is a snapshot of a tap's pending messages, from which the tap detects later purges.
type Ahead struct {
	Durable    time.Time `json:"durable"`    // the durable's creation time
	Deliveries uint64    `json:"deliveries"` // the durable's delivery count
	Delivered  uint64    `json:"delivered"`  // sequence of the last delivered message
	Pending    uint64    `json:"pending"`    // undelivered messages up to Last
	Last       uint64    `json:"last"`       // the stream's last sequence
	Removed    uint64    `json:"removed"`    // messages removed from the stream so far
	Since      time.Time `json:"since"`      // no pending message was sent before this time
}
