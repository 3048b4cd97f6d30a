package roster

import (
	"cmp"
	"maps"
	"slices"
	"time"
)

// Deploying is how long processes of one subscription may differ: old and new ones run side by side.
const Deploying = 30 * time.Minute

// A Clash is a subscription that processes run in different ways, and have for longer than a deploy takes.
type Clash struct {
	Subscription string   `json:"subscription"`
	Programs     []string `json:"programs,omitempty"`   // the modules of different services: they take each other's events
	MaxRetries   []int    `json:"maxRetries,omitempty"` // of its processes: that of the first one to record an event's failure counts
}

// Clashes finds those among processes, by name.
func Clashes(processes []Process, now time.Time) []Clash {
	type seen struct {
		programs map[string]bool
		retries  map[int]bool
	}
	by := map[string]seen{}
	for _, p := range processes {
		if now.Sub(p.StartedAt) < Deploying {
			continue
		}
		for _, s := range p.Subscriptions {
			if by[s.Name].programs == nil {
				by[s.Name] = seen{map[string]bool{}, map[int]bool{}}
			}
			if p.Program != "" { // older processes do not tell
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
