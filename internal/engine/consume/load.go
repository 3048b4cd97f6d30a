package consume

import (
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"jetmesh/internal/natsx/roster"
)

const (
	loadWindow = time.Minute      // of the run time and the rate
	busyWindow = 10 * time.Second // of the busy slots
)

// A loadMeter measures a runner's work for the subscriber's page. A run only raises counters, which are sampled each
// second.
type loadMeter struct {
	runs, runTime, handled, handledTime atomic.Int64

	handledBefore int64 // by the runners that this one has replaced

	workedAt atomic.Int64 // [roster.Load.WorkedAt] in Unix nanoseconds; 0 if it is not reported

	mu      sync.Mutex
	samples []loadSample // the oldest first
}

type loadSample struct {
	at                     time.Time
	busy                   int
	runs, handled, runTime int64
	handledTime            int64
}

func (m *loadMeter) noteRun(took time.Duration, succeeded bool) {
	m.runTime.Add(int64(took))
	m.runs.Add(1)
	if succeeded {
		m.handledTime.Add(int64(took))
		m.handled.Add(1)
	}
}

// noteWorking records that the handlers have shown no sign of an outage until now.
func (r *runner) noteWorking() { r.load.workedAt.Store(r.bus.Now().UnixNano()) }

// allHandled counts the subscription's successes in this process.
func (m *loadMeter) allHandled() int64 { return m.handledBefore + m.handled.Load() }

// meanRunTime is that of all successes so far, or 0. Runs that hung until they were ended must not make a hang look usual.
func (m *loadMeter) meanRunTime() time.Duration {
	return time.Duration(m.handledTime.Load() / max(m.handled.Load(), 1))
}

func (m *loadMeter) sample(now time.Time, busy int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.samples = slices.DeleteFunc(m.samples, func(s loadSample) bool { return now.Sub(s.at) > loadWindow })
	m.samples = append(m.samples, loadSample{now, busy, m.runs.Load(), m.handled.Load(), m.runTime.Load(), m.handledTime.Load()})
}

func (m *loadMeter) read(slots int) *roster.Load {
	m.mu.Lock()
	defer m.mu.Unlock()
	load := &roster.Load{Slots: slots}
	if at := m.workedAt.Load(); at != 0 {
		load.WorkedAt = time.Unix(0, at).UTC()
	}
	if len(m.samples) < 2 {
		return load
	}
	first, last := m.samples[0], m.samples[len(m.samples)-1]
	recent := m.samples[slices.IndexFunc(m.samples, func(s loadSample) bool { return last.at.Sub(s.at) < busyWindow }):]
	busy := 0
	for _, s := range recent {
		busy += s.busy
	}
	load.Busy = math.Round(10*float64(busy)/float64(len(recent))) / 10
	load.Runs = int(last.runs - first.runs)
	load.RunTime = time.Duration((last.runTime - first.runTime) / int64(max(load.Runs, 1)))
	// After an idle time, the rate is that since the work began.
	for _, s := range m.samples[:len(m.samples)-len(recent)] {
		if s.busy == 0 && s.runs == first.runs && load.Busy >= float64(slots)/2 {
			first = s
		}
	}
	load.PerMinute = int(math.Round(float64(last.handled-first.handled) / last.at.Sub(first.at).Minutes()))
	return load
}

// wastesSlots reports whether successful runs account for less than half of the time for which slots were busy lately.
// More slots would then hang or fail too.
func (m *loadMeter) wastesSlots(slots int) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	var busy, useful time.Duration
	for i := 1; i < len(m.samples); i++ {
		before, s := m.samples[i-1], m.samples[i]
		busy += time.Duration(min(s.busy, slots)) * s.at.Sub(before.at)
		useful += time.Duration(s.handledTime - before.handledTime)
	}
	return useful < busy/2
}

// usableSlots is how many calls one tenant, or a subscription without tenants, can have in this process.
func (r *runner) usableSlots() int {
	if r.gatherer != nil {
		return r.sub.limitedCalls()
	}
	slots := r.slots.shares.capacity - r.slots.shares.reserve
	if shared := r.sub.sharedConnections; shared > 0 {
		slots = min(slots, shared)
	}
	return slots
}

// describeWork returns subs with their load and their waiting events, as they are now.
func (pool *Pool) describeWork(subs []roster.SubscriptionInfo) []roster.SubscriptionInfo {
	subs = slices.Clone(subs)
	for i, r := range pool.listRunners() {
		subs[i].Handled = r.load.allHandled()
		if r.sub.Budget == nil { // webhook endpoints have figures of their own
			subs[i].MissingHandlers = pool.missing.list(r.sub.Name, pool.bus.Now())
			subs[i].Load = r.load.read(r.usableSlots())
			subs[i].ConnectionHolders = r.connectionHolders(subs[i].Load)
		}
	}
	return subs
}

// isWorkWorthReporting reports whether the stored record would mislead until the next heartbeat.
func isWorkWorthReporting(stored, now []roster.SubscriptionInfo) bool {
	for i := range now {
		was, is := &stored[i], &now[i]
		waits := len(was.ConnectionHolders)+len(is.ConnectionHolders) > 0
		if was.Handled != is.Handled || !slices.Equal(was.MissingHandlers, is.MissingHandlers) {
			return true
		}
		// The first success after a pause may end an outage, or prevent its alert.
		worksAgain := is.Load != nil && was.Load != nil && is.Load.WorkedAt.Sub(was.Load.WorkedAt) > roster.HeartbeatInterval
		if waits || worksAgain || is.Load.IsHigh() || was.Load.IsHigh() {
			return true
		}
	}
	return false
}
