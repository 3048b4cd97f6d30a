package consume

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"jetmesh/internal/engine/bus"
	"jetmesh/internal/natsx/floors"
	"jetmesh/internal/natsx/roster"
	"jetmesh/internal/obs/advice"
	"jetmesh/internal/obs/version"
	"jetmesh/mesh"
)

// errNoRoomForProcess means that the process was not registered, so that process records do not fill the bucket. A
// killed process leaves its record behind, and only an admin server removes such records.
var errNoRoomForProcess = errors.New("mesh: the checkpoint bucket is half full and takes no more process records")

// announce keeps this process in the list of processes until ctx ends. The caller must end ctx only after the last
// handler has returned, because commands that change a subscription wait only for listed processes.
func (pool *Pool) announce(ctx context.Context, subs []*Subscription, stopping <-chan struct{}) {
	p := roster.Process{Instance: pool.bus.Instance, Version: version.Read().Version, Program: version.Program(), StartedAt: pool.bus.Now().UTC()}
	p.Build = version.Build()
	p.Service = pool.bus.Service
	p.StoreVersion = roster.StoreVersion
	for _, s := range subs {
		routes := map[string][]string{}
		for r := range s.Routes {
			routes[r.Consumer] = append(routes[r.Consumer], r.EventType)
		}
		for _, types := range routes {
			slices.Sort(types)
		}
		p.Subscriptions = append(p.Subscriptions, roster.SubscriptionInfo{
			Name: s.Name, Title: s.Title, Types: s.types(), MaxRetries: s.MaxRetries, Concurrency: s.calls(), Routes: routes,
			Readers: s.readersHash(), ReadModels: slices.Sorted(maps.Keys(s.ReadModels)),
			LimitConcurrency: s.Limit.Concurrency, LimitRate: s.Limit.Rate, LimitPer: s.Limit.Per,
			Timeout: s.Timeout, RetryFor: s.RetryFor, SharedConnections: s.sharedConnections,
			PullsPastSlowTenants: s.FairBy != "" && s.Batches == nil, AnyDatabase: s.AnyDatabase,
		})
	}
	p.PartOf = pool.bus.PartOf
	if p.PartOf != "" {
		p.Program = "" // many programs may run a built-in subscription, and that is no clash
	}
	key := floors.Process.Key(mesh.KeyToken(pool.bus.Instance))
	tick := time.NewTicker(hungCheckInterval)
	defer tick.Stop()
	deployed := time.NewTimer(roster.DeployGrace + roster.HeartbeatInterval)
	defer deployed.Stop()
	var written, reviewed time.Time
	cancels := canceller{pool: pool, key: floors.Cancel.Key(mesh.KeyToken(pool.bus.Instance)), runs: map[roster.Cancellation]*delivery{}}
	divisions := newDivisionWatch(pool)
	reconnects := pool.bus.Conn.Stats().Reconnects
	for mayRegister := false; ; {
		hung := pool.hungHandlers()
		starved := pool.starved()
		busy := pool.busyHandlers()
		runs := pool.sampleRuns()
		if n := pool.bus.Conn.Stats().Reconnects; n != reconnects { // NATS may have lost the record, and the relay asks for the runs
			reconnects = n
			written = time.Time{}
		}
		if divisions.update(&p, subs) {
			written = time.Time{}
		}
		if time.Since(reviewed) >= roster.HungReportInterval {
			reviewed = time.Now()
			if isWorkWorthReporting(p.Subscriptions, pool.describeWork(p.Subscriptions)) {
				written = time.Time{}
			}
		}
		every := roster.HeartbeatInterval
		if len(hung)+len(starved)+len(busy) > 0 {
			every = roster.HungReportInterval
		}
		if time.Since(written) >= every || !slices.Equal(hung, p.Hung) || !slices.Equal(starved, p.Starved) || len(busy) != len(p.Busy) {
			p.Subscriptions = pool.describeWork(p.Subscriptions)
			p.SeenAt = pool.bus.Now().UTC()
			p.Hung = hung
			p.Starved = starved
			p.Busy = busy
			p.Running = runs
			written = time.Now()
			p.LeafNode = ""
			p.LeafMaxPayload = 0
			if pool.bus.JS.Link(ctx).Across {
				p.LeafNode = pool.bus.Conn.ConnectedServerName()
				p.LeafMaxPayload = int(pool.bus.Conn.MaxPayload())
			}
			err := errNoRoomForProcess
			mayRegister = mayRegister || !pool.registry.Checkpoints.HalfFull(ctx)
			if mayRegister {
				err = pool.registry.Checkpoints.Set(ctx, key, withoutWaiting(p))
			}
			if err == nil {
				divisions.check(ctx, withoutWaiting(p))
			}
			if bus.Unreachable(err) || err != nil && mayRegister && len(runs) > 0 {
				written = time.Time{} // retry soon: a recall waits only for the listed processes
			}
			if err != nil && ctx.Err() == nil {
				pool.bus.Log.Debug().Err(err).Msg("cannot register this process; operators will not see it")
			}
		} else if mayRegister && runsAreDue(&p, runs, pool.bus.Now()) {
			p.SeenAt = pool.bus.Now().UTC()
			p.Running = runs
			if err := pool.registry.Checkpoints.Set(ctx, key, withoutWaiting(p)); err != nil && ctx.Err() == nil {
				pool.bus.Log.Debug().Err(err).Msg("cannot report the running handlers")
			}
		}
		cancels.poll(ctx, len(p.Running) > 0)
		select {
		case <-tick.C:
		case <-stopping:
			p.Stopping = true
			stopping = nil
			written = time.Time{}
		case <-deployed.C:
			pool.warnOfClashes(ctx, withoutWaiting(p))
			deployed.Reset(24 * time.Hour)
		case <-ctx.Done():
			if mayRegister && pool.bus.Conn.IsConnected() {
				ending, cancel := context.WithTimeout(context.WithoutCancel(ctx), checkpointTimeout)
				last := pool.describeWork(p.Subscriptions)
				if !slices.EqualFunc(p.Subscriptions, last, func(a, b roster.SubscriptionInfo) bool { return a.Handled == b.Handled }) {
					p.Subscriptions = last
					_ = pool.registry.Checkpoints.Set(ending, key, withoutWaiting(p)) // only the charts need it
				}
				_ = pool.registry.Checkpoints.Delete(ending, key) // if this fails, an admin server removes the record later
				if cancels.found {
					_ = pool.registry.Checkpoints.Delete(ending, cancels.key) // likewise
				}
				cancel()
			}
			return
		}
	}
}

// types returns the sorted event types that the subscription has handlers for.
func (s *Subscription) types() []string {
	var types []string
	for r := range s.Routes {
		types = append(types, r.EventType)
	}
	slices.Sort(types)
	return slices.Compact(types)
}

// warnOfClashes logs a warning if another process runs one of this process's subscriptions with a different program or
// a different MaxAttempts.
func (pool *Pool) warnOfClashes(ctx context.Context, own roster.Process) {
	processes, err := pool.registry.Processes(ctx)
	if err != nil {
		pool.bus.Log.Debug().Err(err).Msg("cannot list the other processes of these subscriptions")
		return
	}
	for _, c := range roster.Clashes(processes, pool.bus.Now()) {
		if own.Subscription(c.Subscription) == nil {
			continue
		}
		if c.Programs != nil {
			advice.SeveralServices.Warn(&pool.bus.Log).Str("subscription", c.Subscription).Strs("programs", c.Programs).
				Msg("different services run one subscription and take each other's events: give each a consumer of its own")
		}
		if c.MaxRetries != nil {
			advice.RetriesDiffer.Warn(&pool.bus.Log).Str("subscription", c.Subscription).Ints("max_retries", c.MaxRetries).
				Msg("processes of one subscription differ in MaxAttempts: deploy them all with the same setting")
		}
	}
}
