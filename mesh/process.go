package mesh

import (
	"context"
	"encoding/json"
	"errors"
	"slices"
	"strings"
	"time"

	"jetmesh/internal/kv"
	"jetmesh/internal/version"
)

const (
	processKey   = "process." // and the instance, in the KV bucket mesh-floors
	processEvery = time.Minute
	// processLost is when a process that says nothing more counts as ended without a word.
	processLost = 3 * processEvery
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
}

// Subscribed is a subscription of a [Process].
type Subscribed struct {
	Name        string              `json:"name"`
	Title       string              `json:"title,omitempty"`
	Types       []string            `json:"types"` // that it has a handler for; [AnyType] is all
	MaxRetries  int                 `json:"maxRetries"`
	Concurrency int                 `json:"concurrency"`
	Ordered     bool                `json:"ordered,omitempty"` // in its code
	Routes      map[string][]string `json:"routes,omitempty"`  // Types by consumer
}

// subscribed is nil if the process does not run the subscription.
func (p *Process) subscribed(name string) *Subscribed {
	if i := slices.IndexFunc(p.Subscriptions, func(s Subscribed) bool { return s.Name == name }); i >= 0 {
		return &p.Subscriptions[i]
	}
	return nil
}

func (s *Subscribed) handles(e *Event) bool {
	types := s.Types
	if s.Routes != nil {
		types = s.Routes[e.Consumer]
	}
	return slices.Contains(types, e.Type) || slices.Contains(types, AnyType)
}

// Processes lists those that run subscriptions, the longest running first. A killed process stays listed for some minutes.
func (m *Mesh) Processes(ctx context.Context) ([]Process, error) {
	var list []Process
	now := m.Now()
	err := m.checkpoints.All(ctx, processKey+"*", func(_ string, data []byte, _ uint64) {
		var p Process
		if json.Unmarshal(data, &p) == nil && now.Sub(p.SeenAt) < processLost {
			list = append(list, p)
		}
	})
	slices.SortFunc(list, func(a, b Process) int { return a.StartedAt.Compare(b.StartedAt) })
	return list, err
}

// ForgetProcesses removes the records of killed processes.
func (m *Mesh) ForgetProcesses(ctx context.Context) error {
	now := m.Now()
	var gone []string
	err := m.checkpoints.All(ctx, processKey+"*", func(key string, data []byte, _ uint64) {
		var p Process
		if json.Unmarshal(data, &p) != nil || now.Sub(p.SeenAt) > 10*processLost {
			gone = append(gone, key)
		}
	})
	if err != nil {
		return err
	}
	for _, key := range gone {
		if err := kv.DeleteUnless(ctx, m.checkpoints.Bucket, key, func(p Process) bool { return now.Sub(p.SeenAt) < processLost }); err != nil {
			return err
		}
	}
	return nil
}

// errNotForProcesses: those that were killed may have left much, which only an admin server removes.
var errNotForProcesses = errors.New("mesh: the checkpoint bucket is half full and takes no more process records")

// describe tells operators of this process until ctx ends, which is after its last handler: a command that changes a
// subscription waits for the processes that are listed.
func (m *Mesh) describe(ctx context.Context, subs []*Subscription, stopping <-chan struct{}) {
	p := Process{Instance: m.cfg.Instance, Version: version.Read().Version, Program: version.Program(), StartedAt: m.Now().UTC()}
	for _, s := range subs {
		routes := map[string][]string{}
		for r := range s.routes {
			routes[r.consumer] = append(routes[r.consumer], r.eventType)
		}
		for _, types := range routes {
			slices.Sort(types)
		}
		p.Subscriptions = append(p.Subscriptions, Subscribed{s.Name, s.Title, s.types(), s.MaxRetries, s.Concurrency, s.Ordered, routes})
	}
	key := processKey + KeyToken(m.cfg.Instance)
	tick := time.NewTicker(processEvery)
	defer tick.Stop()
	deployed := time.NewTimer(deploying + processEvery)
	defer deployed.Stop()
	for shown := false; ; {
		p.SeenAt = m.Now().UTC()
		err := errNotForProcesses
		if shown = shown || !m.checkpoints.halfFull(ctx); shown {
			_, err = change(ctx, m.checkpoints, key, func(now *Process, _ bool) bool { *now = p; return true })
		}
		if err != nil && ctx.Err() == nil {
			m.log.Debug().Err(err).Msg("cannot register this process; operators will not see it")
		}
		select {
		case <-tick.C:
			continue
		case <-stopping:
			p.Stopping, stopping = true, nil
			continue
		case <-deployed.C:
			m.warnOfClashes(ctx, p)
			deployed.Reset(24 * time.Hour)
			continue
		case <-ctx.Done():
		}
		if shown && m.nc.IsConnected() {
			ending, cancel := context.WithTimeout(context.WithoutCancel(ctx), checkpointTimeout)
			defer cancel()
			_ = m.checkpoints.Delete(ending, key) // or it is forgotten later
		}
		return
	}
}

// types that the subscription has handlers for.
func (s *Subscription) types() []string {
	var types []string
	for r := range s.routes {
		types = append(types, r.eventType)
	}
	slices.SortFunc(types, strings.Compare)
	return slices.Compact(types)
}
