package topicmodel

import (
	"fmt"
	"slices"
)

// Events are indexed from 0, and named from 1 in a path. A third event would take the search beyond a million states.
const events = 2

// A design selects the workload, and departures from the product's protocol. The zero value is the product.
type design struct {
	fromNow       bool
	twoAggregates bool // the transactions may overlap, and their events have no order

	copyBySeq       bool // events are not numbered: seq is the position
	placeFirst      bool // the place commits before the copies
	startByCreation bool // the start is compared with the time of Publish
	blindPurge      bool // the purge does not read the registrations first
	noGrace         bool // the purge also runs in a new bucket's first hour
	randomIDs       bool // a copy that is made again gets another id

	// These two remove an assumption or a restriction of the rules.
	exitsEarly bool // the subscriber's processes may exit before a relay has seen the registration
	orderOfAll bool // the order rule also covers events that are not due
}

// A moment is a reading of the model's clock, which advances only when the subscriber registers.
type moment int8

const (
	unregistered moment = 0
	oldest       moment = 1 // the start of a subscriber from the oldest event, and the clock's first reading
)

// earlier merges two starts.
func earlier(a, b moment) moment {
	if a == unregistered || b == unregistered {
		return max(a, b)
	}
	return min(a, b)
}

// A row is an event in the log. The zero value is an event that is not visible there.
type row struct {
	seq, position         int8
	createdAt, numberedAt moment
}

// An outboxCopy is a subscriber's copy of an event.
type outboxCopy struct {
	event int8
	id    int8 // tells the copies of one event apart: 0, or 1 for another id
}

// A database is the committed state of the outbox's database.
type database struct {
	log     [events]row
	head    int8
	start   moment // the subscriber's row
	place   int8
	pending [2 * events]outboxCopy // unsettled copies, in the order of the outbox
	copies  int8                   // the length of pending
}

// relayMemory is what a crash loses.
type relayMemory struct {
	purgeUpTo int8 // the running purge may delete the events up to this position
	owed      int8 // with placeFirst: 1 + the event whose copy is still to be made
}

type state struct {
	clock moment

	begun, ended [events]bool // the writers' transactions
	open         [events]row
	lastSeq      int8

	db, standby database
	lagging     bool         // standby has stopped following db
	late        [events]bool // events that committed since then
	relay       relayMemory

	registered moment // in NATS
	newBucket  bool

	joined     bool
	remembered moment // the start, in the memory of the subscriber's processes
	inbox      [events][2]bool
	effects    [events]int8
	swapped    bool // the first event had its effect after the second
	due        [events]bool

	failedOver, wiped bool
}

// A step changes a state, or leaves it as it is if the step is not possible.
type step struct {
	name string
	work bool // the product takes this step sooner or later; all others may never happen
	do   func(*state)
}

func (d design) steps() []step {
	steps := []step{
		{"the subscriber joins", false, d.join},
		{"the subscriber registers again", true, d.registerAgain},
		{"the relay syncs", true, (*state).sync},
		{"the relay numbers", true, (*state).number},
		{"the relay copies", true, d.copyNext},
		{"the subscriber handles a copy", true, (*state).handle},
		{"the relay begins a purge", false, d.beginPurge},
		{"the relay purges", false, (*state).purge},
		{"the relay crashes", false, (*state).crash},
		{"the standby begins to lag", false, (*state).lag},
		{"the database fails over", false, (*state).failOver},
		{"NATS loses its store", false, (*state).wipe},
		{"the new bucket's first hour ends", false, (*state).endGrace},
		{"the subscriber's processes exit", false, d.exit},
	}
	for e := range events {
		steps = append(steps,
			step{fmt.Sprint("a writer publishes event ", e+1), false, func(s *state) { d.publish(s, e) }},
			step{fmt.Sprint("event ", e+1, " commits"), false, func(s *state) { d.end(s, e, true) }},
			step{fmt.Sprint("event ", e+1, " rolls back"), false, func(s *state) { d.end(s, e, false) }})
	}
	return steps
}

func (d design) publish(s *state, e int) {
	if !s.begun[e] && (e == 0 || s.ended[e-1] || d.twoAggregates) {
		s.lastSeq++
		s.begun[e] = true
		s.open[e] = row{seq: s.lastSeq, createdAt: s.clock}
	}
}

func (d design) end(s *state, e int, commit bool) {
	if !s.begun[e] || s.ended[e] {
		return
	}
	r := s.open[e]
	s.ended[e] = true
	s.open[e] = row{}
	if !commit {
		return
	}
	if !d.startByCreation {
		r.createdAt = 0 // nothing reads it, and fewer states remain
	}
	if d.copyBySeq {
		r.position = r.seq
		r.numberedAt = s.clock
		s.db.head = max(s.db.head, r.seq)
	}
	s.db.log[e] = r
	s.due[e] = s.joined
	s.late[e] = s.lagging
}

func (d design) join(s *state) {
	if !s.joined {
		for e, r := range s.db.log {
			s.due[e] = !d.fromNow && r.seq > 0 && (r.position == 0 || r.position > s.relay.purgeUpTo)
		}
		s.joined = true
		d.registerAgain(s)
	}
}

// registerAgain is a process of the subscriber that finds no registration. A new process reads the clock anew.
func (d design) registerAgain(s *state) {
	if !s.joined || s.registered != unregistered || s.remembered == unregistered && s.db.start != unregistered {
		return
	}
	if s.remembered == unregistered {
		s.remembered = oldest
		if d.fromNow {
			s.clock++
			s.remembered = s.clock
		}
	}
	s.registered = s.remembered
}

// exit loses the start that the processes remember. Unless exitsEarly is set, it waits until a relay has stored that
// start, and until a failover cannot lose it together with NATS.
func (d design) exit(s *state) {
	stored := s.db.start != unregistered && (!s.lagging || s.standby.start != unregistered)
	if stored || d.exitsEarly && s.clock <= oldest+1 {
		s.remembered = unregistered
	}
}

// sync merges the registration in NATS with the database's. A new start moves the place to just before that start.
func (s *state) sync() {
	start := earlier(s.registered, s.db.start)
	if start != s.db.start {
		s.db.start = start
		s.db.place = 0
		for _, r := range s.db.log {
			if r.position > 0 && r.numberedAt < start {
				s.db.place = max(s.db.place, r.position)
			}
		}
	}
	s.registered = start
}

// number numbers one event, so that a batch may end anywhere.
func (s *state) number() {
	e := s.db.first(func(r row) int8 {
		if r.position > 0 {
			return 0
		}
		return r.seq
	})
	if e >= 0 {
		s.db.head++
		s.db.log[e] = row{seq: 1, position: s.db.head, createdAt: s.db.log[e].createdAt, numberedAt: s.clock} // seq is spent
	}
}

// first returns the event with the lowest positive rank, or -1.
func (db *database) first(rank func(row) int8) int {
	first := -1
	for e, r := range db.log {
		if rank(r) > 0 && (first < 0 || rank(r) < rank(db.log[first])) {
			first = e
		}
	}
	return first
}

func (d design) copyNext(s *state) {
	if s.relay.owed > 0 {
		d.insertCopy(s, int(s.relay.owed-1))
		s.relay.owed = 0
		return
	}
	e := s.db.first(func(r row) int8 { return r.position - s.db.place })
	if e < 0 || s.db.start == unregistered {
		return
	}
	r := s.db.log[e]
	s.db.place = r.position
	switch {
	case r.numberedAt < s.db.start, d.startByCreation && r.createdAt < s.db.start:
	case d.placeFirst:
		s.relay.owed = int8(e + 1)
	default:
		d.insertCopy(s, e)
	}
}

func (d design) insertCopy(s *state, e int) {
	c := outboxCopy{event: int8(e)}
	if d.randomIDs && s.failedOver {
		c.id = 1
	}
	if !slices.Contains(s.db.pending[:s.db.copies], c) {
		s.db.pending[s.db.copies] = c
		s.db.copies++
	}
}

// handle is an ordered transactional handler, and the outcome that settles its row.
func (s *state) handle() {
	if s.db.copies == 0 {
		return
	}
	c := s.db.pending[0]
	s.db.copies = int8(len(slices.Delete(s.db.pending[:s.db.copies], 0, 1)))
	if !s.inbox[c.event][c.id] {
		s.inbox[c.event][c.id] = true
		s.effects[c.event]++
		s.swapped = s.swapped || c.event == 0 && s.effects[1] > 0
	}
}

// beginPurge reads the registrations. The events that it chooses were past their retention by then.
func (d design) beginPurge(s *state) {
	if s.newBucket && !d.noGrace {
		return
	}
	if !d.blindPurge {
		s.sync()
	}
	s.relay.purgeUpTo = s.db.head
}

func (s *state) purge() {
	e := s.db.first(func(r row) int8 { return r.position })
	if e < 0 {
		return
	}
	if position := s.db.log[e].position; position <= s.relay.purgeUpTo && (s.db.start == unregistered || position <= s.db.place) {
		s.db.log[e] = row{}
	}
}

func (s *state) crash() {
	s.relay = relayMemory{}
}

func (s *state) lag() {
	if !s.lagging && !s.failedOver {
		s.lagging = true
		s.standby = s.db
	}
}

// failOver ends the relay's session and the open transactions. Events that the standby lacks are no longer due.
func (s *state) failOver() {
	if !s.lagging {
		return
	}
	s.db = s.standby
	s.standby = database{}
	s.lagging = false
	s.failedOver = true
	s.relay = relayMemory{}
	s.ended = s.begun
	s.open = [events]row{}
	for e, lost := range s.late {
		s.due[e] = s.due[e] && !lost
	}
	s.late = [events]bool{}
}

func (s *state) wipe() {
	if !s.wiped {
		s.wiped = true
		s.registered = unregistered
		s.newBucket = true
	}
}

func (s *state) endGrace() {
	if !s.joined || s.registered != unregistered {
		s.newBucket = false
	}
}
