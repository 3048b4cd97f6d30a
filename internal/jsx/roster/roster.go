// Package roster lists the processes that run subscriptions. Each describes itself in the bucket mesh-floors.
package roster

import (
	"context"
	"encoding/json"
	"slices"
	"time"

	"jetmesh/internal/jsx/kv"
)

const (
	KeyPrefix = "process."  // and the instance, in the KV bucket mesh-floors
	Every     = time.Minute // between a process's writes
	// Lost is when a process that says nothing more counts as ended without a word.
	Lost = 3 * Every
)

// A Process is the self-description of a process that runs subscriptions.
type Process struct {
	Instance      string       `json:"instance"`
	Version       string       `json:"version"`           // of jetmesh
	Program       string       `json:"program,omitempty"` // the path of its main module, which tells one service from another
	StartedAt     time.Time    `json:"startedAt"`
	SeenAt        time.Time    `json:"seenAt"`
	Stopping      bool         `json:"stopping,omitempty"` // it takes no more events, and waits for its handlers
	Subscriptions []Subscribed `json:"subscriptions"`
	SkipsUnowned  bool         `json:"skipsUnowned,omitempty"` // its owners skip messages that were published for taps alone; older releases do not
	Hung          []Hung       `json:"hung,omitempty"`
	Starved       []Starved    `json:"starved,omitempty"`
}

// Subscribed is a subscription of a [Process].
type Subscribed struct {
	Name        string              `json:"name"`
	Title       string              `json:"title,omitempty"`
	Types       []string            `json:"types"` // that it has a handler for; "*" is all
	MaxRetries  int                 `json:"maxRetries"`
	Concurrency int                 `json:"concurrency"`
	Ordered     bool                `json:"ordered,omitempty"` // in its code
	Routes      map[string][]string `json:"routes,omitempty"`  // Types by consumer
}

// Subscription is nil if the process does not run the subscription.
func (p *Process) Subscription(name string) *Subscribed {
	if i := slices.IndexFunc(p.Subscriptions, func(s Subscribed) bool { return s.Name == name }); i >= 0 {
		return &p.Subscriptions[i]
	}
	return nil
}

// List returns the processes that run subscriptions, the longest running first. A killed process stays listed for some minutes.
func List(ctx context.Context, floors *kv.Bucket, now time.Time) ([]Process, error) {
	var list []Process
	err := floors.All(ctx, KeyPrefix+"*", func(_ string, data []byte, _ uint64) {
		var p Process
		if json.Unmarshal(data, &p) == nil && now.Sub(p.SeenAt) < Lost {
			list = append(list, p)
		}
	})
	slices.SortFunc(list, func(a, b Process) int { return a.StartedAt.Compare(b.StartedAt) })
	return list, err
}

// Forget removes the records of killed processes.
func Forget(ctx context.Context, floors *kv.Bucket, now time.Time) error {
	var gone []string
	err := floors.All(ctx, KeyPrefix+"*", func(key string, data []byte, _ uint64) {
		var p Process
		if json.Unmarshal(data, &p) != nil || now.Sub(p.SeenAt) > 10*Lost {
			gone = append(gone, key)
		}
	})
	if err != nil {
		return err
	}
	for _, key := range gone {
		if err := kv.DeleteUnless(ctx, floors, key, func(p Process) bool { return now.Sub(p.SeenAt) < Lost }); err != nil {
			return err
		}
	}
	return nil
}
