package relay

import (
	"context"
	"slices"
	"sync"
	"time"

	"jetmesh/mesh"
)

// A race follows up to 200 durables with few requests: each look fetches the leader, the straggler and a few others.
//
// Endpoints that skip a flood compete for the CPU, and drift apart by seconds. So the flood rests while one that is
// nearly as fast as the leader catches up. It rests at most half of the time. A slow endpoint therefore keeps falling
// behind, until it is too far behind to count as a straggler.
type race struct {
	leader, straggler string
	next              int

	scale           uint64    // the window's recent size, not counting rests
	restedAt, runTo time.Time // the start of this rest, or zero; and the earliest start of the next
}

const (
	maxChallengers = 3
	maxRest        = time.Second
	maxStraggle    = 10 // windows of undelivered messages
)

func (r *race) entrants(durables []string) []string {
	names := []string{r.leader, r.straggler}
	for range min(len(durables), maxChallengers) {
		r.next = (r.next + 1) % len(durables)
		names = append(names, durables[r.next])
	}
	slices.Sort(names)
	return slices.DeleteFunc(slices.Compact(names), func(name string) bool { return !slices.Contains(durables, name) })
}

// judge returns the durable that has received the latest message, and whether the flood should rest.
func (r *race) judge(entrants []mesh.Durable, windowSize int) (leader mesh.Durable, rest bool) {
	now, resting := time.Now(), !r.restedAt.IsZero()
	if !resting {
		r.scale = max(uint64(windowSize), r.scale*9/10) // the window takes a few looks to grow again
	}
	var straggler mesh.Durable
	for _, d := range entrants {
		if leader.Name == "" || d.Delivered > leader.Delivered {
			leader = d
		}
		if d.Pending > straggler.Pending && d.Pending <= maxStraggle*r.scale {
			straggler = d
		}
	}
	r.leader, r.straggler = leader.Name, straggler.Name
	behind := straggler.Pending - min(leader.Pending, straggler.Pending)
	switch {
	case !resting && behind > r.scale && now.After(r.runTo):
		r.restedAt = now
	case resting && (straggler.Pending <= r.scale/2 || now.Sub(r.restedAt) >= maxRest):
		r.runTo = now.Add(now.Sub(r.restedAt))
		r.restedAt = time.Time{}
	}
	return leader, !r.restedAt.IsZero()
}

// fetch returns those of the durables that answer.
func (f *fairness) fetch(ctx context.Context, names []string) []mesh.Durable {
	ctx, cancel := context.WithTimeout(ctx, slowLook)
	defer cancel()
	all := make([]mesh.Durable, len(names))
	var asking sync.WaitGroup
	for i, name := range names {
		asking.Go(func() {
			var err error
			if all[i], _, err = f.m.Durable(ctx, name); err != nil {
				f.log.Debug().Err(err).Str("durable", name).Msg("cannot read the durable of a fair consumer")
			}
		})
	}
	asking.Wait()
	return slices.DeleteFunc(all, func(d mesh.Durable) bool { return d.Name == "" })
}
