package roster

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// CheckReadModel returns an error if a process runs a subscription, but would not keep to a new run of its consumer.
// So it does if the processes handle different types, because only one of them empties the read model.
func CheckReadModel(processes []Process, subscription, consumer string) error {
	var first string
	var types []string
	for _, p := range processes {
		s := p.Subscription(subscription)
		switch {
		case s == nil:
		case !slices.Contains(s.ReadModels, consumer):
			return fmt.Errorf("%s runs in %s without outbox.OnReset: deploy that to all its processes, or rebuild without a reset", consumer, p.Instance)
		case first == "":
			first = p.Instance
			types = s.Routes[consumer]
		case !slices.Equal(types, s.Routes[consumer]):
			return fmt.Errorf("%s handles different types in %s and %s, and only one OnReset would run: finish the deploy, or give each read model its own name",
				consumer, first, p.Instance)
		}
	}
	return nil
}

// CheckRefill returns an error if a consumer's history would not fill one read model: its subscription runs on several
// databases, or its processes have no handler for one of the subscribed types.
func CheckRefill(processes []Process, subscription, consumer string, subscribed []string, now time.Time) error {
	if division, found := Divisions(processes, now)[subscription]; found {
		return fmt.Errorf("%s runs on the databases %s, and each would get only a part of the history: give each service a name of its own",
			subscription, strings.Join(division.Databases, " and "))
	}
	for _, p := range processes {
		s := p.Subscription(subscription)
		if s == nil || s.Routes == nil || slices.Contains(s.Routes[consumer], "*") {
			continue
		}
		for _, eventType := range subscribed {
			if !slices.Contains(s.Routes[consumer], eventType) {
				return fmt.Errorf("%s subscribes to %s, but has no handler for it in %s: deploy one, or run `jetmesh topics unsubscribe %[1]s %[2]s`",
					consumer, eventType, p.Instance)
			}
		}
	}
	return nil
}

// DifferentBuilds returns the instances of two processes that take a subscription's events with different code, or nil.
func DifferentBuilds(processes []Process, subscription string, now time.Time) []string {
	var first *Process
	for _, p := range processes {
		s := p.Subscription(subscription)
		switch {
		case s == nil, p.Stopping, now.Sub(p.SeenAt) > GoneAfter:
		case first == nil:
			first = &p
		case p.Build != first.Build, s.Readers != first.Subscription(subscription).Readers:
			return []string{first.Instance, p.Instance}
		}
	}
	return nil
}
