package roster

import (
	"cmp"
	"maps"
	"slices"
	"time"
)

// DeployGrace is the grace period for a deploy: old and new processes may run a subscription differently for this long.
const DeployGrace = 30 * time.Minute

// A Clash is a subscription whose processes have disagreed about it for longer than a deploy takes.
type Clash struct {
	Subscription string   `json:"subscription"`
	Programs     []string `json:"programs,omitempty"`   // the processes' main modules, if they differ
	MaxRetries   []int    `json:"maxRetries,omitempty"` // the processes' MaxRetries, if they differ
}

// Clashes returns the subscriptions on which the processes disagree, sorted by name.
func Clashes(processes []Process, now time.Time) []Clash {
	type seen struct {
		programs map[string]bool
		retries  map[int]bool
	}
	by := map[string]seen{}
	for _, p := range processes {
		if now.Sub(p.StartedAt) < DeployGrace {
			continue
		}
		for _, s := range p.Subscriptions {
			if by[s.Name].programs == nil {
				by[s.Name] = seen{map[string]bool{}, map[int]bool{}}
			}
			if p.Program != "" { // a process may not know its program
				by[s.Name].programs[p.Program] = true
			}
			by[s.Name].retries[s.MaxRetries] = true
		}
	}
	var list []Clash
	for name, s := range by {
		c := Clash{Subscription: name}
		if len(s.programs) > 1 {
			c.Programs = slices.Sorted(maps.Keys(s.programs))
		}
		if len(s.retries) > 1 {
			c.MaxRetries = slices.Sorted(maps.Keys(s.retries))
		}
		if c.Programs != nil || c.MaxRetries != nil {
			list = append(list, c)
		}
	}
	slices.SortFunc(list, func(a, b Clash) int { return cmp.Compare(a.Subscription, b.Subscription) })
	return list
}
