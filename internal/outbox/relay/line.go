package relay

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"jetmesh/internal/outbox/line"
	"jetmesh/internal/retry"
)

// lines sends the events of ordered consumers, one message of an aggregate at a time. Package line has the protocol.
//
// Only the reader changes a line, and it takes the settler's news only between two reads. So a row that it has just read is
// either still in its line's message, or was read after that message's outcomes were committed.
type lines struct {
	*reader
	open    atomic.Bool  // the outcomes that were stored before the session are applied
	backlog atomic.Int64 // about how many lines are woken or ready
	// deals changes whenever an unsettled row may have appeared before a line's from. It is odd while places are dealt out.
	deals atomic.Uint64

	all        map[line.Key]*lineState
	ready      []*lineState        // their message has ended, and the next may leave
	unfinished map[*lineState]bool // those with followers in memory
	followers  int                 // in all queues
	early      []answer            // answers that have overtaken their message's publish ack
	reviewedAt time.Time
	wasOpen    bool // at that review

	consumers   map[string]*lineConsumer
	ordered     map[string]bool // as in meta.ordered_consumers
	markedEarly int64           // an earlier session may have sent the untracked rows up to this seq
	streamEarly uint64          // the stream's last sequence when the session began

	mu      sync.Mutex
	flights map[string]*flight     // by the id of the head; only the reader writes these two maps
	carried map[string]*carriedRow // by event id
	news    lineNews
	holding map[string]bool // the consumers that may have held rows
	heldAt  time.Time       // when rows last became held

	wakeCopies retry.Signal
}

// A lineState is a line that has a message in flight, or rows to send.
type lineState struct {
	key    line.Key
	flight *flight
	queue  []int64 // sorted seqs of the rows that wait in memory

	inTable  bool   // the line may have rows that are not in the queue
	from     int64  // the rows before this place are settled; 0 if that is not known
	deals    uint64 // at the latest probe; from holds only while that is current
	answered uint64 // the stream sequence of the previous message, if that was answered
	mustHold bool   // a scan would find one of the queued rows again and again
	isReady  bool
}

// A flight is the message that a line has in flight.
type flight struct {
	line       *lineState
	id         string // of the head
	seq        int64
	generation int
	place      int64 // of the head; -1 if earlier rows may have been reopened since
	carried    []*carriedRow
	isRun      bool
	sentAt     time.Time
	server     string // see [wire.HeaderServer]

	streamSeq atomic.Uint64 // 0 until the publish is acked
	followed  atomic.Bool   // rows wait for its end

	failed     bool      // the head has failed, and the message waits for its retry
	quietUntil time.Time // no handler starts on the message before this time
	removedAt  time.Time // when the message was found to be gone from the stream

	checks flightChecks // only the check loop uses it
}

// A carriedRow is a follower in its head's message.
type carriedRow struct {
	line      *lineState
	seq       int64
	id        string
	succeeded bool
}

// A lineConsumer is what the relay knows about all lines of a consumer.
type lineConsumer struct {
	// untracked means that all its unsettled rows that the reader has met are in lines in memory, so no probe is needed.
	untracked   bool
	checkedAt   time.Time
	unknownUpTo int64 // see [line.Probe]
	runLimit    int   // events in its next runs; it follows the speed of the handlers
}

const (
	maxRunEvents   = 100
	firstRunEvents = 8
	maxRunBytes    = 256 << 10

	maxFollowers = 100_000         // in memory
	slowFlight   = 5 * time.Second // after this long, a message's followers become held
	reviewPause  = 250 * time.Millisecond
)

func newLines(r *reader, ordered []string, streamLast uint64) *lines {
	l := &lines{
		reader: r, all: map[line.Key]*lineState{}, unfinished: map[*lineState]bool{}, consumers: map[string]*lineConsumer{}, ordered: map[string]bool{},
		flights: map[string]*flight{}, carried: map[string]*carriedRow{}, holding: map[string]bool{},
		markedEarly: r.highestMarked.Load(), streamEarly: streamLast, heldAt: time.Now(), wakeCopies: retry.NewSignal(),
	}
	r.stats.held.Store(0)
	for _, consumer := range ordered {
		l.ordered[consumer] = true
	}
	return l
}

func (l *lines) consumer(name string) *lineConsumer {
	c := l.consumers[name]
	if c == nil {
		c = &lineConsumer{unknownUpTo: l.markedEarly, runLimit: firstRunEvents}
		l.consumers[name] = c
	}
	return c
}

// doubt makes the consumer's next heads probe the table.
func (l *lines) doubt(consumer string) {
	if c := l.consumers[consumer]; c != nil {
		c.untracked = false
	}
}

// doubtPlaces is doubt for a consumer whose settled rows may have been reopened.
func (l *lines) doubtPlaces(consumer string) {
	l.doubt(consumer)
	if !l.ordered[consumer] {
		return
	}
	for _, ln := range l.all {
		if ln.key.Consumer == consumer {
			ln.from = 0
			if ln.flight != nil {
				ln.flight.place = -1
			}
		}
	}
}

// noteOutside records a row that is sent outside its line, or that no line in memory knows.
func (l *lines) noteOutside(it *item) {
	c := l.consumer(it.event.Consumer)
	c.untracked = false
	c.unknownUpTo = max(c.unknownUpTo, it.seq)
}

func (l *lines) lineOf(key line.Key) *lineState {
	ln := l.all[key]
	if ln == nil {
		ln = &lineState{key: key}
		l.all[key] = ln
	}
	return ln
}

// enqueue adds a row to its line's queue, unless it is there.
func (l *lines) enqueue(ln *lineState, seq int64) {
	if i, found := slices.BinarySearch(ln.queue, seq); !found {
		ln.queue = slices.Insert(ln.queue, i, seq)
		l.followers++
	}
}

func (l *lines) dequeue(ln *lineState, seq int64) {
	i, found := slices.BinarySearch(ln.queue, seq)
	if !found {
		return
	}
	l.followers--
	if i == 0 {
		ln.queue = ln.queue[1:]
	} else {
		ln.queue = slices.Delete(ln.queue, i, i+1)
	}
}

func (l *lines) makeReady(ln *lineState) {
	if !ln.isReady && ln.flight == nil {
		ln.isReady = true
		l.ready = append(l.ready, ln)
	}
}

// file keeps a line where the reader will find it again, or forgets it. The check finds a forgotten line's held rows.
func (l *lines) file(ln *lineState) {
	if len(ln.queue) > 0 {
		l.unfinished[ln] = true
	} else {
		ln.queue = nil
		delete(l.unfinished, ln)
	}
	switch {
	case ln.flight != nil && (len(ln.queue) > 0 || ln.inTable):
		ln.flight.followed.Store(true)
	case ln.flight == nil && len(ln.queue) == 0 && !ln.isReady && l.all[ln.key] == ln:
		delete(l.all, ln.key)
	}
}

func (f *flight) carries(seq int64) bool {
	return slices.ContainsFunc(f.carried, func(c *carriedRow) bool { return c.seq == seq })
}

// takeOff records a line's new message.
func (l *lines) takeOff(f *flight) {
	f.line.flight = f
	l.mu.Lock()
	defer l.mu.Unlock()
	l.flights[f.id] = f
	for _, c := range f.carried {
		l.carried[c.id] = c
	}
}

// unload takes the followers out of a message. Those that are not known to be settled go back into the queue.
func (l *lines) unload(f *flight) {
	l.mu.Lock()
	for _, c := range f.carried {
		delete(l.carried, c.id)
	}
	l.mu.Unlock()
	for _, c := range f.carried {
		if !c.succeeded {
			l.enqueue(f.line, c.seq)
		}
	}
	f.carried = nil
}

// land ends a message. Unless the head is known to be settled, the table decides what comes next.
func (l *lines) land(f *flight, settled bool) {
	ln := f.line
	if ln.flight != f {
		return
	}
	l.unload(f)
	l.mu.Lock()
	delete(l.flights, f.id)
	l.mu.Unlock()
	ln.flight = nil
	ln.from = f.place + 1
	if !settled {
		l.doubt(ln.key.Consumer)
		l.enqueue(ln, f.seq)
		ln.from = 0
	}
	if len(ln.queue) > 0 || ln.inTable {
		l.makeReady(ln)
	}
	l.file(ln)
}

// seqOf returns the seq of a follower in flight.
func (l *lines) seqOf(id string) (seq int64, found bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if c := l.carried[id]; c != nil {
		return c.seq, true
	}
	return 0, false
}

// pause returns how long the reader may sleep at most.
func (l *lines) pause() time.Duration {
	switch {
	case len(l.early) > 0:
		return 5 * time.Millisecond
	case len(l.unfinished) > 0:
		return reviewPause
	}
	return l.cfg.PollInterval
}
