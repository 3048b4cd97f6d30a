package relay

import (
	"slices"
	"sync"
	"time"
)

// traffic decides whether writers can afford to notify.
//
// A commit that notifies holds one lock, which all databases of the server share, until it is durable. So with commits
// of 5 ms, a server makes at most 200 such commits a second. Two rules keep writers far from that limit:
//
//   - One outbox's writers may hold the lock for a quarter of the time.
//   - If commits queue for the lock all the same, only lone events notify for a while. This covers many outboxes on one
//     server, the application's own NOTIFYs, and writers whose commits are slower than the relay's.
type traffic struct {
	rows          eventRate
	notifications eventRate // a duplicate write notifies but adds no row
	queuedAt      time.Time // when commits were last seen to queue
	deaf          bool      // no notification can arrive, so the relay sleeps only when it is idle
}

const (
	lockShare   = 0.25
	maxNotified = 400 // events a second; above this, polls take fewer queries than wake-ups
	loneRate    = 0.5 // events a second
	// Polling ends at this part of the rate at which it starts. It is close to 1, because polling adds latency.
	resumeShare = 0.75

	longQueue          = 3 // waiting commits
	queueCheckInterval = 500 * time.Millisecond
	queueMemory        = 30 * time.Second

	minPollPause = 2 * time.Millisecond
	maxPollPause = 20 * time.Millisecond
)

func (t *traffic) arrived(now time.Time, rows int) { countCapped(&t.rows, now, rows) }

func (t *traffic) notified(now time.Time, queued bool) {
	countCapped(&t.notifications, now, 1)
	if queued {
		t.queuedAt = now
	}
}

// limit returns the events a second up to which writers may notify.
func (t *traffic) limit(now time.Time, commit time.Duration) float64 {
	if t.deaf || now.Sub(t.queuedAt) < queueMemory {
		return loneRate
	}
	return min(maxNotified, lockShare/max(commit, time.Microsecond).Seconds())
}

func (t *traffic) rate(now time.Time) float64 {
	return max(t.rows.perSecond(now), t.notifications.perSecond(now))
}

// heavy reports whether writers must stop notifying, and light whether they may start again.
func (t *traffic) heavy(now time.Time, commit time.Duration) bool {
	return t.rate(now) > t.limit(now, commit)
}

func (t *traffic) light(now time.Time, commit time.Duration) bool {
	return t.rate(now) < resumeShare*t.limit(now, commit)
}

// pollPause allows about two polls for each event.
func (t *traffic) pollPause(now time.Time) time.Duration {
	seconds := min(max(0.5/t.rate(now), minPollPause.Seconds()), maxPollPause.Seconds())
	return time.Duration(seconds * float64(time.Second))
}

// countCapped adds n events to a rate. The cap lets the relay sleep soon after a backlog.
func countCapped(r *eventRate, now time.Time, n int) {
	r.add(now, n)
	r.value = min(r.value, 2*maxNotified)
}

// recentDurations keeps the last five durations of a repeated operation. It is safe for concurrent use.
type recentDurations struct {
	mu     sync.Mutex
	last   []time.Duration
	middle time.Duration
}

func (d *recentDurations) add(took time.Duration) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.last = append(d.last[max(len(d.last)-4, 0):], took)
	d.middle = slices.Sorted(slices.Values(d.last))[(len(d.last)-1)/2]
}

// median returns 0 before the first operation.
func (d *recentDurations) median() time.Duration {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.middle
}
