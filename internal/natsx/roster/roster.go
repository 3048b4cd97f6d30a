package roster

import (
	"context"
	"encoding/json"
	"slices"
	"time"

	"jetmesh/internal/natsx/floors"
	"jetmesh/internal/natsx/kv"
)

const (
	HeartbeatInterval = time.Minute // how often a process rewrites its record
	// StaleAfter is the age at which a record is stale, and its process is presumed dead.
	StaleAfter = 3 * HeartbeatInterval
)

// A Process is the self-description of a process that runs subscriptions.
type Process struct {
	Instance      string             `json:"instance"`
	StoreVersion  int                `json:"storeVersion,omitempty"` // the [StoreVersion] of its release
	Version       string             `json:"version"`                // jetmesh version
	Program       string             `json:"program,omitempty"`      // main module path
	Service       string             `json:"service,omitempty"`
	Build         string             `json:"build,omitempty"` // identifies the executable
	StartedAt     time.Time          `json:"startedAt"`
	SeenAt        time.Time          `json:"seenAt"`
	Stopping      bool               `json:"stopping,omitempty"` // draining: takes no new events and waits for its handlers
	Subscriptions []SubscriptionInfo `json:"subscriptions"`
	Waits         []Wait             `json:"waits,omitempty"` // for the subscriptions that it may not run, which Subscriptions lacks
	Hung          []Hung             `json:"hung,omitempty"`
	Starved       []Starved          `json:"starved,omitempty"`
	Busy          []Busy             `json:"working,omitempty"`
	Running       []Run              `json:"runs,omitempty"` // up to MaxRuns, the longest first

	LeafNode       string `json:"leafNode,omitempty"` // the connected server, if JetStream lies across its link
	LeafMaxPayload int    `json:"leafMaxPayload,omitempty"`

	PartOf string `json:"partOf,omitempty"` // the process's Instance, if this record is only that of its built-in subscription
}

// SubscriptionInfo describes one subscription that a [Process] runs.
type SubscriptionInfo struct {
	Name        string              `json:"name"`
	Title       string              `json:"title,omitempty"`
	Types       []string            `json:"types"` // event types with a handler; "*" means all
	MaxRetries  int                 `json:"maxRetries"`
	Concurrency int                 `json:"concurrency"`
	Routes      map[string][]string `json:"routes,omitempty"` // event types by consumer name

	// These are the fields of the subscription's Limit.
	LimitConcurrency int           `json:"limitConcurrency,omitempty"`
	LimitRate        int           `json:"limitRate,omitempty"`
	LimitPer         time.Duration `json:"limitPer,omitempty"`

	Timeout           time.Duration `json:"timeout,omitempty"`
	RetryFor          time.Duration `json:"retryFor,omitempty"`
	SharedConnections int           `json:"sharedConnections,omitempty"`
	// PullsPastSlowTenants asks the relay to bound each tenant's unacked messages.
	PullsPastSlowTenants bool `json:"pullsPastSlowTenants,omitempty"`

	// Handled counts the runs that have succeeded since the process started.
	Handled int64 `json:"handled,omitempty"`
	// Load is nil for webhooks.
	Load *Load `json:"load,omitempty"`

	// ConnectionHolders is set while events wait for the connections that the handlers share.
	ConnectionHolders ConnectionHolders `json:"connectionHolders,omitempty"`
	// MissingHandlers lists up to ten event types that wait, because no process handles them.
	MissingHandlers []MissingHandler `json:"missingHandlers,omitempty"`

	// Readers is the hash under which the process stores its handlers' shapes.
	Readers string `json:"readers,omitempty"`
	// ReadModels lists the consumers whose read models the process can empty.
	ReadModels []string `json:"readModels,omitempty"`
	// Inboxes has the databases of the transactional handlers, by "consumer type". An unbound one shows after it has run.
	Inboxes map[string]Inbox `json:"inboxes,omitempty"`
	// AnyDatabase says that the program allows several databases.
	AnyDatabase bool `json:"anyDatabase,omitempty"`
}

// Subscription returns the named subscription, or nil if the process does not run it.
func (p *Process) Subscription(name string) *SubscriptionInfo {
	if i := slices.IndexFunc(p.Subscriptions, func(s SubscriptionInfo) bool { return s.Name == name }); i >= 0 {
		return &p.Subscriptions[i]
	}
	return nil
}

// List returns the processes that run subscriptions, the longest running first. A killed process stays listed for a few
// minutes.
func List(ctx context.Context, bucket *kv.Bucket, now time.Time) ([]Process, error) {
	var list []Process
	err := bucket.All(ctx, floors.Process.Key("*"), func(_ string, data []byte, _ uint64) {
		var p Process
		if json.Unmarshal(data, &p) == nil && now.Sub(p.SeenAt) < StaleAfter {
			list = append(list, p)
		}
	})
	slices.SortFunc(list, func(a, b Process) int { return a.StartedAt.Compare(b.StartedAt) })
	return list, err
}

// DeleteStale removes the records of killed processes.
func DeleteStale(ctx context.Context, bucket *kv.Bucket, now time.Time) error {
	var gone []string
	err := bucket.All(ctx, floors.Process.Key("*"), func(key string, data []byte, _ uint64) {
		var p Process
		if json.Unmarshal(data, &p) != nil || now.Sub(p.SeenAt) > 10*StaleAfter {
			gone = append(gone, key)
		}
	})
	if err != nil {
		return err
	}
	for _, key := range gone {
		if err := kv.DeleteUnless(ctx, bucket, key, func(p Process) bool { return now.Sub(p.SeenAt) < StaleAfter }); err != nil {
			return err
		}
	}
	return deleteOldCancellations(ctx, bucket, now)
}

// Handles reports whether a process has a handler for exactly this consumer and event type, which may be "*".
func Handles(processes []Process, consumer, eventType string) bool {
	return slices.ContainsFunc(processes, func(p Process) bool {
		return slices.ContainsFunc(p.Subscriptions, func(s SubscriptionInfo) bool { return slices.Contains(s.Routes[consumer], eventType) })
	})
}
