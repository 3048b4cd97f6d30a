package meshtype

import "time"

// A SubscriptionState is a subscription as the server knows it, whether a process runs it or not.
type SubscriptionState struct {
	Name      string      `json:"name"`
	Kind      string      `json:"kind"` // KindOwner or KindQueue
	Consumers []string    `json:"consumers"`
	Durable   *Durable    `json:"durable"`         // nil if removed, renamed or not created yet
	Floor     *Checkpoint `json:"floor"`           // nil when nothing was checkpointed yet
	Queue     *Queue      `json:"queue,omitempty"` // set if the subscription has a queue instead of a durable
}

// Lag is the number of messages that wait for the subscription, 0 without a durable.
func (s *SubscriptionState) Lag() uint64 {
	if s.Durable == nil {
		return 0
	}
	return s.Durable.Lag()
}

// Exists reports whether the server keeps events for the subscription.
func (s *SubscriptionState) Exists() bool { return s.Durable != nil || s.Queue != nil }

// Kinds of a [SubscriptionState].
const (
	KindOwner = "owner" // its outcome is the event's status; stored with durables and checkpoints
	KindQueue = "queue" // a [Queue]
)

// A Durable is the server's state of one subscription: its position in the events stream.
type Durable struct {
	Name         string    `json:"name"`
	Subscription string    `json:"subscription"`
	Kind         string    `json:"kind"` // KindOwner
	Consumers    []string  `json:"consumers"`
	Ordered      bool      `json:"ordered"` // each aggregate's events are handled in order
	Filters      []string  `json:"filters"`
	Pending      uint64    `json:"pending"`    // messages not yet delivered
	AckPending   int       `json:"ackPending"` // delivered but unacked: running, or waiting for a retry
	Waiting      int       `json:"waiting"`    // open pull requests; above 0 while a process is consuming
	Delivered    uint64    `json:"delivered"`  // stream sequence of the last message delivered
	AckFloor     uint64    `json:"ackFloor"`   // stream sequence up to which every message is acked
	Answered     uint64    `json:"answered"`   // number of deliveries up to AckFloor
	Deliveries   uint64    `json:"deliveries"` // deliveries since creation, including redeliveries
	Created      time.Time `json:"created"`
	AckedAt      time.Time `json:"-"`      // when a message was last acked; zero if none was since the server started
	AtAckLimit   bool      `json:"-"`      // NATS delivers no more, because AckPending has reached max_ack_pending
	Paused       bool      `json:"paused"` // deliveries are paused until PausedUntil
	PausedUntil  time.Time `json:"pausedUntil,omitzero"`

	AckWait time.Duration `json:"-"` // how long NATS waits for an ack or a heartbeat before it delivers again

	// OrderSet says that an operator has set Ordered, so that the code does not decide.
	OrderSet bool `json:"-"`
	// HeldBefore says that the events that release 0.8 has left exhausted hold their aggregates.
	HeldBefore bool `json:"-"`

	FairBy    string     `json:"fairBy,omitempty"`    // the header whose values are served in turn
	FairQueue *FairQueue `json:"fairQueue,omitempty"` // nil if no event waits for its turn; Registry.Durable leaves it out
}

// A FairQueue describes the events that wait in the outboxes for their tenant's turn. It is about two seconds old.
type FairQueue struct {
	Events    int            `json:"events"`
	OldestAt  time.Time      `json:"oldestAt"`
	Tenants   []TenantEvents `json:"tenants"`             // up to ten, those with the most events first
	Overflows bool           `json:"overflows,omitempty"` // a bound is reached: further events wait in plain order, uncounted
}

// TenantEvents counts one tenant's waiting events. Tenant is empty for events without the header.
type TenantEvents struct {
	Tenant string `json:"tenant"`
	Events int    `json:"events"`
}

// Undelivered is Pending plus the events that wait for their tenant's turn.
func (d *Durable) Undelivered() uint64 {
	if d.FairQueue == nil {
		return d.Pending
	}
	return d.Pending + uint64(d.FairQueue.Events)
}

// Backlog is Lag plus the events that wait for their tenant's turn.
func (d *Durable) Backlog() uint64 { return d.Undelivered() + uint64(d.AckPending) }

// Lag is the number of the subscription's pending and unacked messages.
func (d *Durable) Lag() uint64 { return d.Pending + uint64(d.AckPending) }

// A Queue holds the events of a webhook endpoint. It has no durable, so that there can be many thousands. Its events are
// copies in the stream MESH_HOOKS, on a subject of its own: a copy that exists is still to be delivered. It has failure
// records and dead letters, but no rows. Package internal/webhooks/hookqueue stores and schedules the copies.
//
// This document is stored under queue.<name> in the bucket mesh-floors.
type Queue struct {
	Consumers   []string  `json:"consumers"`
	PausedUntil time.Time `json:"pausedUntil,omitzero"`
	CopiedSince time.Time `json:"copiedSince,omitzero"` // when the oldest event was sent that the upgrade has copied into the queue
}

// Delivered identifies a message that was delivered to a subscription, which may have acked it.
type Delivered struct {
	Source, EventID string
	Generation      int
	StreamSeq       uint64
}
