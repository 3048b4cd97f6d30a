package mesh

import (
	"context"
	"errors"
	"slices"
	"time"

	"jetmesh/internal/jsx/roster"
	"jetmesh/internal/obs/version"
)

func (m *Mesh) processes(ctx context.Context) ([]roster.Process, error) {
	return roster.List(ctx, m.checkpoints.Bucket, m.Now())
}

func handles(s *roster.Subscribed, e *Event) bool {
	types := s.Types
	if s.Routes != nil {
		types = s.Routes[e.Consumer]
	}
	return slices.Contains(types, e.Type) || slices.Contains(types, AnyType)
}

// errNotForProcesses: killed processes may have left many records, which only an admin server removes.
var errNotForProcesses = errors.New("mesh: the checkpoint bucket is half full and takes no more process records")

// describe tells operators of this process until ctx ends, which is after its last handler: a command that changes a
// subscription waits for the processes that are listed.
func (m *Mesh) describe(ctx context.Context, subs []*Subscription, stopping <-chan struct{}) {
	p := roster.Process{Instance: m.cfg.Instance, Version: version.Read().Version, Program: version.Program(), StartedAt: m.Now().UTC(), SkipsUnowned: true}
	for _, s := range subs {
		routes := map[string][]string{}
		for r := range s.routes {
			routes[r.consumer] = append(routes[r.consumer], r.eventType)
		}
		for _, types := range routes {
			slices.Sort(types)
		}
		p.Subscriptions = append(p.Subscriptions, roster.Subscribed{
			Name: s.Name, Title: s.Title, Types: s.types(), MaxRetries: s.MaxRetries, Concurrency: s.Concurrency, Ordered: s.Ordered, Routes: routes,
		})
	}
	key := roster.KeyPrefix + KeyToken(m.cfg.Instance)
	tick := time.NewTicker(hungLook)
	defer tick.Stop()
	deployed := time.NewTimer(roster.Deploying + roster.Every)
	defer deployed.Stop()
	var written time.Time
	for shown := false; ; {
		hung, starved, every := m.hungHandlers(), m.starved(), roster.Every
		if len(hung)+len(starved) > 0 {
			every = roster.HungEvery
		}
		if time.Since(written) >= every || !slices.Equal(hung, p.Hung) || !slices.Equal(starved, p.Starved) {
			p.SeenAt, p.Hung, p.Starved, written = m.Now().UTC(), hung, starved, time.Now()
			err := errNotForProcesses
			if shown = shown || !m.checkpoints.halfFull(ctx); shown {
				err = m.checkpoints.Set(ctx, key, p)
			}
			if err != nil && ctx.Err() == nil {
				m.log.Debug().Err(err).Msg("cannot register this process; operators will not see it")
			}
		}
		select {
		case <-tick.C:
		case <-stopping:
			p.Stopping, stopping, written = true, nil, time.Time{}
		case <-deployed.C:
			m.warnOfClashes(ctx, p)
			deployed.Reset(24 * time.Hour)
		case <-ctx.Done():
			if shown && m.nc.IsConnected() {
				ending, cancel := context.WithTimeout(context.WithoutCancel(ctx), checkpointTimeout)
				_ = m.checkpoints.Delete(ending, key) // or it is forgotten later
				cancel()
			}
			return
		}
	}
}

// types that the subscription has handlers for.
func (s *Subscription) types() []string {
	var types []string
	for r := range s.routes {
		types = append(types, r.eventType)
	}
	slices.Sort(types)
	return slices.Compact(types)
}

// warnOfClashes logs when other processes run one of these subscriptions with another program or MaxRetries.
func (m *Mesh) warnOfClashes(ctx context.Context, own roster.Process) {
	processes, err := m.processes(ctx)
	if err != nil {
		m.log.Debug().Err(err).Msg("cannot list the other processes of these subscriptions")
		return
	}
	for _, c := range roster.Clashes(processes, m.Now()) {
		if own.Subscription(c.Subscription) == nil {
			continue
		}
		if c.Programs != nil {
			m.log.Warn().Str("subscription", c.Subscription).Strs("programs", c.Programs).
				Msg("different services run one subscription and take each other's events: give each a consumer of its own")
		}
		if c.MaxRetries != nil {
			m.log.Warn().Str("subscription", c.Subscription).Ints("max_retries", c.MaxRetries).
				Msg("processes of one subscription differ in MaxRetries: deploy them all with the same setting")
		}
	}
}
