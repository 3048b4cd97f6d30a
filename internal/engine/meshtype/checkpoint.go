package meshtype

import "time"

// A Checkpoint is the stored position of a durable, in the KV bucket mesh-floors under the durable's name. If the
// durable is deleted or its server resets it, delivery resumes after the checkpoint, provided that the stream is still
// the same. Events handled since the checkpoint run again.
type Checkpoint struct {
	Subscription  string    `json:"subscription"`
	Kind          string    `json:"kind"`
	Consumers     []string  `json:"consumers"`
	Ordered       bool      `json:"ordered,omitempty"` // see [Durable]
	OrderSet      bool      `json:"orderSet,omitempty"`
	FairBy        string    `json:"fairBy,omitempty"`     // the subscription's FairBy
	StreamCreated time.Time `json:"streamCreated"`        // distinguishes the stream from a recreated one
	Seq           uint64    `json:"seq"`                  // stream sequence up to which every message is acked
	At            time.Time `json:"at"`                   // when it was saved, by the server's clock
	PausedUntil   time.Time `json:"pausedUntil,omitzero"` // set by outbox.Operator.PauseSubscription
	PausedBy      string    `json:"pausedBy,omitempty"`   // who set the pause through the admin API
	Service       string    `json:"service,omitempty"`    // the service that last started the subscription
	Renames       []Rename  `json:"renames,omitempty"`    // the subscription's former names, oldest first
	RenamedTo     string    `json:"renamedTo,omitempty"`  // the subscription that replaced this one
}

// A Rename records a former name of a subscription.
type Rename struct {
	From string    `json:"from"`
	At   time.Time `json:"at"`
}
