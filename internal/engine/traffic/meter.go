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
//
// Writers also stop while the relay gathers, since it then polls anyway.
type Meter struct {
	Gatherer Gatherer // for reading and copying
	Deaf     bool     // no notification can arrive, so the relay sleeps only when it is idle

	rows          Rate
	kinds         [2]Rate   // by Kind
	notifications Rate      // a duplicate write notifies but adds no row
	queuedAt      time.Time // when commits were last seen to queue
	behind        bool      // the latest read has left events behind
}

// A Kind is a kind of events. The relay polls for each in a loop of its own.
type Kind int

const (
	Written Kind = iota
	Published
)

const (
	lockShare   = 0.25
	maxNotified = 300 // events a second; above this, notifications cost more than polls
	maxCounted  = 2 * maxNotified
	loneRate    = 0.5 // events a second

	LongQueue          = 3 // waiting commits
	QueueCheckInterval = 500 * time.Millisecond
	queueMemory        = 30 * time.Second

	// FirstPollPause begins the doubling pauses of a relay that has just fallen asleep.
	FirstPollPause = 2 * time.Millisecond
	maxPollPause   = 20 * time.Millisecond
)

// Read counts the new events of a read; more says that it has left some behind. A backlog does not count, because it
// shows how fast the relay reads, not how fast events arrive.
func (t *Meter) Read(now time.Time, written, published int, more bool) {
	backlog := more || t.behind
	t.behind = more
	if backlog {
		return
	}
	t.Gatherer.Add(now, written+published)
	t.rows.addUpTo(now, written+published, maxCounted)
	t.kinds[Written].addUpTo(now, written, maxCounted)
	t.kinds[Published].addUpTo(now, published, maxCounted)
}

// Notified counts a notification, and notes whether commits were seen to queue.
func (t *Meter) Notified(now time.Time, queued bool) {
	t.notifications.addUpTo(now, 1, maxCounted)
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
	return t.Gatherer.Gathers(now) || t.rate(now) > t.limit(now, commit)
}

// Light reports whether writers may notify again.
func (t *Meter) Light(now time.Time, commit time.Duration) bool {
	return !t.Gatherer.Gathers(now) && t.rate(now) < resumeShare*t.limit(now, commit)
}

// PollPause allows about two polls for each event of a kind, unless the relay gathers.
func (t *Meter) PollPause(now time.Time, kind Kind) time.Duration {
	pause := time.Duration(min(0.5/t.kinds[kind].PerSecond(now), maxPollPause.Seconds()) * float64(time.Second))
	if t.Gatherer.Gathers(now) {
		return max(pause, t.Gatherer.Window)
	}
	return pause
}
