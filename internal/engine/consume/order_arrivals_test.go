package consume

import (
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"
)

// The model has a durable, a network that loses, repeats and delays everything, and the holder of the lease. Its time
// passes in ticks of takeoverPollInterval.
const (
	modelAckWait    = 40
	modelMaxDelay   = 12
	modelFaultsEnd  = 200
	modelDeadline   = 1500
	modelAggregates = 3
)

type takeoverModel struct {
	rand   *rand.Rand
	now    int
	agenda map[int][]func()
	faults int // in percent
	lag    int // until a delivery is replicated; 0 on a single server

	// The durable.
	published  uint64
	numbered   jetstream.SequencePair // the latest delivery
	replicated jetstream.SequencePair
	unacked    map[uint64]int // when AckWait ends, by stream sequence
	deliveries map[uint64]uint64
	unsent     map[uint64]int

	// The process.
	arrivals
	held    map[uint64]bool
	running map[uint64]uint64 // by aggregate
	acks    map[uint64]int    // when, by stream sequence
	asking  bool

	done     map[uint64]bool // handled by any process, or erased
	overtook uint64
}

func TestTakeoverKeepsTheOrderWhateverTheNetworkDoes(t *testing.T) {
	t.Parallel()
	for seed := range uint64(3000) {
		m := newTakeoverModel(seed)
		for m.overtook == 0 && (m.now < modelFaultsEnd || len(m.done) < int(m.published)) {
			if m.now == modelDeadline {
				t.Fatalf("seed %d: %d of %d events are done, with the takeover %+v", seed, len(m.done), m.published, m.takeover)
			}
			m.tick()
		}
		if m.overtook != 0 {
			t.Fatalf("seed %d: message %d started at tick %d, before its predecessor was done", seed, m.overtook, m.now)
		}
	}
}

// The model rarely finds these races. In each, NATS counts only message 2, and message 1 arrives after its answer.
func TestCountWaitsForTheMessagesThatWereCounted(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		number uint64
		acked  []uint64
	}{
		"it was delivered before the answer":    {number: 3},
		"its ack came before it was replicated": {number: 4, acked: []uint64{1}},
	} {
		var a arrivals
		a.begin()
		first := a.nextRecall(a.ask(), &jetstream.ConsumerInfo{}, true, nil, time.Time{})
		info := &jetstream.ConsumerInfo{Delivered: jetstream.SequenceInfo{Consumer: 3, Stream: 2}, NumAckPending: 1}
		now := time.Now()
		if kind := a.nextRecall(a.ask(), info, true, func() []uint64 { return c.acked }, now); first != recallUnheld || kind != recallAll {
			t.Fatalf("%s: the recalls are %d and %d, want a count as the second", name, first, kind)
		}
		a.arrive(metadata{Sequence: jetstream.SequencePair{Consumer: c.number, Stream: 1}, NumDelivered: 2}, now)
		if a.finish() {
			t.Fatalf("%s: the takeover has ended without message 2", name)
		}
		a.arrive(metadata{Sequence: jetstream.SequencePair{Consumer: c.number + 1, Stream: 2}, NumDelivered: 2}, now)
		if !a.finish() {
			t.Errorf("%s: the takeover goes on after message 2", name)
		}
	}
}

func newTakeoverModel(seed uint64) *takeoverModel {
	m := &takeoverModel{
		rand: rand.New(rand.NewPCG(seed, 0)), agenda: map[int][]func(){},
		unacked: map[uint64]int{}, deliveries: map[uint64]uint64{}, unsent: map[uint64]int{},
		held: map[uint64]bool{}, running: map[uint64]uint64{}, acks: map[uint64]int{}, done: map[uint64]bool{},
	}
	m.faults = 2 + m.rand.IntN(25)
	m.lag = m.rand.IntN(2) * m.rand.IntN(6)
	for range m.rand.IntN(6) { // a former holder has these
		m.published++
		seq := m.published
		m.unacked[seq] = m.rand.IntN(modelAckWait)
		m.deliveries[seq] = 1
		if seq <= modelAggregates && m.rand.IntN(2) == 0 {
			m.done[seq] = true
			m.after(m.rand.IntN(60), func() { m.removeBehindTheProcess(seq) })
		}
	}
	m.numbered = jetstream.SequencePair{Consumer: m.published, Stream: m.published}
	m.replicated = m.numbered
	m.arrivals = newArrivals(m.info(), m.time(), 0)
	return m
}

func (m *takeoverModel) time() time.Time {
	return time.Unix(0, 0).Add(time.Duration(m.now) * takeoverPollInterval)
}

func (m *takeoverModel) after(ticks int, do func()) {
	m.agenda[m.now+ticks] = append(m.agenda[m.now+ticks], do)
}

func (m *takeoverModel) fails() bool { return m.now < modelFaultsEnd && m.rand.IntN(100) < m.faults }

func (m *takeoverModel) failsRarely() bool { return m.fails() && m.rand.IntN(100) < m.faults }

func (m *takeoverModel) delay() int {
	if m.fails() {
		return m.rand.IntN(modelMaxDelay)
	}
	return 0
}

// send passes something through the network.
func (m *takeoverModel) send(arrive func()) {
	if m.fails() {
		return
	}
	m.after(m.delay(), arrive)
	if m.failsRarely() {
		m.after(m.delay(), arrive)
	}
}

func (m *takeoverModel) tick() {
	if m.now < modelFaultsEnd && m.rand.IntN(8) == 0 {
		m.published++
	}
	if seq := m.rand.Uint64N(m.numbered.Stream + 1); m.held[seq] && m.fails() { // an operator erases an event
		m.done[seq] = true
		m.removeBehindTheProcess(seq)
	}
	m.deliver()
	m.work()
	m.poll()
	for i := 0; i < len(m.agenda[m.now]); i++ {
		m.agenda[m.now][i]()
	}
	delete(m.agenda, m.now)
	m.now++
}

// removeBehindTheProcess leaves out the one moment that a count cannot know of.
func (m *takeoverModel) removeBehindTheProcess(seq uint64) {
	if m.unsent[seq] == 0 {
		delete(m.unacked, seq)
	}
}

func (m *takeoverModel) info() *jetstream.ConsumerInfo {
	return &jetstream.ConsumerInfo{
		Delivered:     jetstream.SequenceInfo{Consumer: m.replicated.Consumer, Stream: m.replicated.Stream},
		NumAckPending: len(m.unacked), NumWaiting: 1,
	}
}

func (m *takeoverModel) deliver() {
	for seq := uint64(1); seq <= m.published; seq++ {
		if due, unacked := m.unacked[seq]; seq <= m.numbered.Stream && (!unacked || due > m.now) {
			continue
		}
		m.numbered.Consumer++
		m.numbered.Stream = max(m.numbered.Stream, seq)
		m.unacked[seq] = m.now + modelAckWait
		m.deliveries[seq]++
		m.unsent[seq]++
		numbered := m.numbered
		meta := metadata{Sequence: jetstream.SequencePair{Consumer: numbered.Consumer, Stream: seq}, NumDelivered: m.deliveries[seq]}
		replicate := func() {
			m.replicated = numbered
			m.unsent[seq]--
			m.send(func() {
				m.arrive(meta, m.time())
				m.held[seq] = true
			})
		}
		if m.lag == 0 {
			replicate()
		} else {
			m.after(m.lag, replicate)
		}
	}
}

// redeliverIn sends a nak or a heartbeat.
func (m *takeoverModel) redeliverIn(seq uint64, ticks int) {
	m.send(func() {
		if _, unacked := m.unacked[seq]; unacked {
			m.unacked[seq] = m.now + ticks
		}
	})
}

func (m *takeoverModel) ack(seq uint64) { m.send(func() { delete(m.unacked, seq) }) }

// work sends heartbeats, and may start the first message of each aggregate.
func (m *takeoverModel) work() {
	var looked [modelAggregates]bool
	for _, seq := range slices.Sorted(maps.Keys(m.held)) {
		if m.now%(modelAckWait/3) == 0 {
			m.redeliverIn(seq, modelAckWait)
		}
		aggregate := seq % modelAggregates
		first := !looked[aggregate]
		looked[aggregate] = true
		if !first || m.takeover != nil || m.running[aggregate] != 0 || m.rand.IntN(4) > 0 {
			continue
		}
		if !m.done[seq] && seq > modelAggregates && !m.done[seq-modelAggregates] {
			m.overtook = seq
		}
		m.running[aggregate] = seq
		m.after(m.delay(), func() {
			m.done[seq] = true
			delete(m.running, aggregate)
			delete(m.held, seq)
			m.ack(seq)
			if m.lag > 0 {
				m.acks[seq] = m.now
			}
		})
	}
	if m.failsRarely() { // an interruption
		m.repeatAcks()
	}
}

func (m *takeoverModel) acksSince(ticks int) []uint64 {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(m.acks)), func(seq uint64) bool { return m.now-m.acks[seq] >= ticks })
}

func (m *takeoverModel) repeatAcks() {
	for _, seq := range m.acksSince(modelAckWait) {
		m.ack(seq)
	}
}

// poll does what order.completeTakeovers does. Its question and its answer may each be late or lost.
func (m *takeoverModel) poll() {
	interrupted := m.fails()
	if m.asking || m.takeover == nil && !interrupted {
		return
	}
	m.asking = true
	q, during, info := m.ask(), m.takeover != nil, m.info()
	m.after(m.delay(), func() {
		if !m.fails() {
			info = m.info()
		}
		m.after(m.delay(), func() {
			m.asking = false
			if m.fails() {
				return
			}
			if interrupted {
				m.expect(info)
			}
			if during {
				m.advance(q, info)
			}
		})
	})
}

func (m *takeoverModel) advance(q question, info *jetstream.ConsumerInfo) {
	m.observe(q, info, modelAckWait*takeoverPollInterval, m.time())
	if m.finish() {
		return
	}
	acked := func() []uint64 { return m.acksSince(modelAckWait + 2*modelMaxDelay) }
	kind := m.nextRecall(q, info, len(m.running) == 0, acked, m.time())
	if kind == recallNone {
		return
	}
	m.repeatAcks()
	for seq := uint64(1); seq <= info.Delivered.Stream; seq++ {
		if _, unacked := m.unacked[seq]; unacked && (kind == recallAll || !m.held[seq]) {
			m.redeliverIn(seq, 0)
		}
	}
}
