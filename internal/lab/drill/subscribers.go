//go:build unix

package drill

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"sync"
	"time"

	"jetmesh/internal/lab/drill/workload"
	"jetmesh/internal/retry"
)

const (
	// Each writer opens a transaction openBefore ahead of a subscriber from now, and commits it openAfter later. The
	// first is longer than the 5 s that such a start may include, so the event is older than the start.
	openBefore, openAfter = 6 * time.Second, 4 * time.Second

	// One subscriber for each faultJoinInterval of a drill joins in the middle of a failover or a wipe.
	faultJoinInterval = 30 * time.Second
	maxFaultJoins     = 6
)

// A join is the planned start of a subscriber.
type join struct {
	at         time.Duration // since the plan began
	subscriber workload.Subscriber
	open       bool // the writers keep transactions open across the start
}

// planJoins returns the subscribers of a seed. Its random source is its own, so that it does not affect [Plan].
func planJoins(seed uint64, duration time.Duration) []join {
	r := rand.New(rand.NewPCG(seed, 0x74_6f_70_69_63))
	between := func(from, to float64) time.Duration {
		return time.Duration((from + r.Float64()*(to-from)) * float64(duration))
	}
	return []join{
		{at: 0, subscriber: workload.NewSubscriber(workload.Credits, 1)},
		{at: between(0.05, 0.3), subscriber: workload.HoldingSubscriber},
		{at: between(0.2, 0.7), subscriber: workload.NewSubscriber(workload.Oldest, 1)},
		{at: between(0.25, 0.6), subscriber: workload.NewSubscriber(workload.Now, 1), open: true},
	}
}

// A Joined is a subscriber that the handlers were told to start.
type Joined struct {
	Subscriber workload.Subscriber
	At         time.Time
	During     Kind // the fault that it joined in on purpose; empty for none
}

// joinAll starts each subscriber at its planned time.
func (d *drill) joinAll(ctx context.Context) {
	var all sync.WaitGroup
	for _, j := range planJoins(d.cfg.Seed, d.cfg.Duration) {
		all.Go(func() {
			if j.open {
				retry.Sleep(ctx, time.Until(d.begun.Add(j.at-openBefore)))
				for _, name := range writers { // all of them, because a fault may kill one
					_ = d.processes[name].sendLine(fmt.Sprint(openBefore+openAfter, " commit"))
				}
			}
			if retry.Sleep(ctx, time.Until(d.begun.Add(j.at))) == nil {
				d.join(j.subscriber, "")
			}
		})
	}
	all.Wait()
}

// joinDuring starts one more subscriber at the worst moment of a fault, unless the drill has had its share of them.
func (d *drill) joinDuring(kind Kind) {
	n := int(d.faultJoins.Add(1))
	if n <= min(int(d.cfg.Duration/faultJoinInterval), maxFaultJoins) {
		d.join(workload.NewSubscriber([]string{workload.Oldest, workload.Now}[(d.cfg.Seed+uint64(n))%2], n+1), kind)
	}
}

// join tells the handlers to start a subscriber, by a file with its name.
func (d *drill) join(s workload.Subscriber, during Kind) {
	d.joining.Lock()
	defer d.joining.Unlock()
	d.logf("subscriber %s joins", s)
	d.mu.Lock()
	d.joined = append(d.joined, Joined{s, time.Now(), during})
	d.mu.Unlock()
	if err := os.WriteFile(filepath.Join(d.dir, string(s)), nil, 0o600); err != nil {
		d.addFinding(Finding{Rule: "fault", Text: err.Error()})
	}
}

// uncopiedEvents selects the published events that a subscriber has no copy of yet.
const uncopiedEvents = `
	select consumer, numbered_at from mesh.topic_subscriber s
	join mesh.topic_event e on e.event_type = s.event_type and e.position > s.place`

// countUnseen counts the published events and the subscribers that a relay has yet to notice.
func (d *drill) countUnseen(ctx context.Context) (n int, err error) {
	var names []string
	d.mu.Lock()
	for _, j := range d.joined {
		names = append(names, string(j.Subscriber))
	}
	d.mu.Unlock()
	counts, err := queryAll[struct{ N int }](ctx, d, `select
		(select count(*) from mesh.topic_event where position is null) +
		(select count(*) from unnest($1::text[]) name where name not in (select consumer from mesh.topic_subscriber))`, names)
	for _, c := range counts {
		n += c.N
	}
	return n, err
}
