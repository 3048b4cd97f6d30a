package traffic

import "time"

// A Meter decides whether writers can afford to notify.
//
// A commit that notifies holds one lock, which all databases of the server share, until it is durable. So with commits
// of 5 ms, a server makes at most 200 such commits a second. Two rules keep writers far from that limit:
//
//   - One outbox's writers may hold the lock for a quarter of the time.
//   - If commits queue for the lock all the same, only lone events notify for a while. This covers many outboxes on one
//     server, the application's own NOTIFYs, and writers whose commits are slower than the relay's.
type Meter struct {
	rows          Rate
	written       Rate      // the rows that only a poll finds; a subscriber's copy wakes the reader
	notifications Rate      // a duplicate write notifies but adds no row
	queuedAt      time.Time // when commits were last seen to queue
	Deaf          bool      // no notification can arrive, so the relay sleeps only when it is idle
}

const (
	lockShare   = 0.25
	maxNotified = 300 // events a second; above this, a poll gathers several events
	loneRate    = 0.5 // events a second
	// Polling ends at this part of the rate at which it starts. It is close to 1, because polling adds latency.
	resumeShare = 0.75

	LongQueue          = 3 // waiting commits
	QueueCheckInterval = 500 * time.Millisecond
	queueMemory        = 30 * time.Second

	// FirstPollPause begins the doubling pauses of a relay that has just fallen asleep.
	FirstPollPause = 2 * time.Millisecond
	// From gatherRate written events a second up, a relay that polls pauses for gatherPause. A round costs every stage
	// about as much for one event as for five.
	gatherRate   = 200
	gatherPause  = 10 * time.Millisecond
	maxPollPause = 20 * time.Millisecond
)

// Arrived counts new events.
func (t *Meter) Arrived(now time.Time, written, published int) {
	countCapped(&t.rows, now, written+published)
	countCapped(&t.written, now, written)
}

// Notified counts a notification, and notes whether commits were seen to queue.
func (t *Meter) Notified(now time.Time, queued bool) {
	countCapped(&t.notifications, now, 1)
	if queued {
		t.queuedAt = now
	}
}

// limit returns the events a second up to which writers may notify.
func (t *Meter) limit(now time.Time, commit time.Duration) float64 {
	if t.Deaf || now.Sub(t.queuedAt) < queueMemory {
		return loneRate
	}
	return min(maxNotified, lockShare/max(commit, time.Microsecond).Seconds())
}

func (t *Meter) rate(now time.Time) float64 {
	return max(t.rows.PerSecond(now), t.notifications.PerSecond(now))
}

// Heavy reports whether writers must stop notifying.
func (t *Meter) Heavy(now time.Time, commit time.Duration) bool {
	return t.rate(now) > t.limit(now, commit)
}

// Light reports whether writers may notify again.
func (t *Meter) Light(now time.Time, commit time.Duration) bool {
	return t.rate(now) < resumeShare*t.limit(now, commit)
}

// PollPause allows about two polls for each written event, unless they come fast enough to be gathered.
func (t *Meter) PollPause(now time.Time) time.Duration {
	rate := t.written.PerSecond(now)
	if rate >= gatherRate {
		return gatherPause
	}
	return time.Duration(min(0.5/rate, maxPollPause.Seconds()) * float64(time.Second))
}

// countCapped adds n events to a rate. The cap lets the relay sleep soon after a backlog.
func countCapped(r *Rate, now time.Time, n int) {
	r.Add(now, n)
	r.value = min(r.value, 2*maxNotified)
}
