package subhealth

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/natsx/roster"
	"jetmesh/internal/text/quantity"
)

// services is what the roster says about services.
type services struct {
	named   map[string]string // by subscription: the service of its latest running process
	dead    map[string]string // by subscription: the service of its latest killed process
	running map[string]bool   // by service: a process of it is alive
}

// servicesOf takes the processes in the order of their starts.
func servicesOf(processes []roster.Process, now time.Time) services {
	all := services{named: map[string]string{}, dead: map[string]string{}, running: map[string]bool{}}
	for i := range processes {
		p := &processes[i]
		if p.Service == "" {
			continue
		}
		byName := all.dead
		if now.Sub(p.SeenAt) <= roster.GoneAfter {
			byName = all.named
			all.running[p.Service] = true
		}
		for _, sub := range p.Subscriptions {
			byName[sub.Name] = p.Service
		}
	}
	return all
}

// ServiceOf returns the service that runs a subscription, or ran it last. It returns "" if neither a listed process nor
// the checkpoint names one.
func (f *Facts) ServiceOf(sub *meshtype.SubscriptionState) string {
	remembered := ""
	if sub.Floor != nil {
		remembered = sub.Floor.Service
	}
	return cmp.Or(f.services.named[sub.Name], remembered, f.services.dead[sub.Name])
}

// A StoppedService has no process, and events wait for it. It is one problem, however many subscriptions it has.
type StoppedService struct {
	Name          string
	Subscriptions []string  // those for which events wait, sorted
	Waiting       int       // the sum of their [Health].Waiting
	Since         time.Time // of the oldest event; zero if unknown
	Outage        bool      // see [Condition]
	Remedy        string
}

// StoppedServices folds the conditions that need attention and name a Service. health is the result of [Facts.All]. The
// services are sorted by name.
func StoppedServices(health map[string]Health) (stopped []StoppedService) {
	byName := map[string]*StoppedService{}
	for _, name := range slices.Sorted(maps.Keys(health)) {
		h := health[name]
		c, _ := h.Find(NoProcess)
		if c.Service == "" || c.Level != Attention {
			continue
		}
		s := byName[c.Service]
		if s == nil {
			s = &StoppedService{Name: c.Service, Remedy: "start the service " + c.Service + "; only if it is gone for good, remove its subscribers with `jetmesh subs rm`"}
			byName[c.Service] = s
		}
		s.Subscriptions = append(s.Subscriptions, name)
		s.Waiting += h.Waiting
		s.Outage = s.Outage || c.Outage
		if !c.Since.IsZero() && (s.Since.IsZero() || c.Since.Before(s.Since)) {
			s.Since = c.Since
		}
		if _, failing := h.Find(ProcessFailing); failing { // somebody has started it already
			s.Remedy = c.Remedy
		}
	}
	for _, name := range slices.Sorted(maps.Keys(byName)) {
		stopped = append(stopped, *byName[name])
	}
	return stopped
}

// Evidence follows the service's name, as in "is not running: 12 events waiting for loyalty and mail".
func (s StoppedService) Evidence() string {
	if s.Waiting == 0 {
		return "is not running"
	}
	const maxNamed = 3
	names := slices.Clone(s.Subscriptions)
	if len(names) > maxNamed {
		names = append(names[:maxNamed-1], quantity.Of(len(names)-maxNamed+1, "other subscriber"))
	}
	list := names[len(names)-1]
	if len(names) > 1 {
		list = strings.Join(names[:len(names)-1], ", ") + " and " + list
	}
	return fmt.Sprintf("is not running: %s waiting for %s", quantity.Of(s.Waiting, "event"), list)
}
