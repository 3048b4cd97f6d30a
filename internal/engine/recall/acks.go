package recall

import (
	"context"
	"slices"
	"time"

	"github.com/nats-io/nats.go/jetstream"
)

const (
	maxAcks       = 4096    // acks that a member remembers
	maxUnsureAcks = 1 << 16 // the same between an interruption and its repair
	maxRepairTime = time.Minute
)

// recentAcks are the latest acks and terminations, the oldest first.
type recentAcks struct {
	list   []ack
	unsure bool // the list may hold lost acks, which new ones must not push out
}

type ack struct {
	seq uint64
	at  time.Time
}

// repairTime is how long a loss is worth repairing: after AckWait the server has redelivered the message.
func (m *Member) repairTime() time.Duration { return min(m.AckWait, maxRepairTime) }

// Incarnation counts the durables that the member has joined: it changes when the durable was recreated.
func (m *Member) Incarnation() uint64 { return m.incarnation.Load() }

// Acked records that the process has acked or terminated a message that arrived in the given incarnation. Call it
// before the message leaves [Config.Held].
func (m *Member) Acked(incarnation, seq uint64) {
	if !m.replicated.Load() {
		return
	}
	now := time.Now()
	m.mu.Lock()
	defer m.mu.Unlock()
	if incarnation != m.Incarnation() {
		return // the new durable may deliver another event with this sequence, or this event for a second run
	}
	limit, list := maxAcks, m.acks.list
	if m.acks.unsure {
		limit = maxUnsureAcks
	}
	for len(list) >= limit || len(list) > 0 && now.Sub(list[0].at) > m.repairTime() {
		list = list[1:]
	}
	m.acks.list = append(list, ack{seq, now})
}

// RepeatAcks sends the latest acks again, and waits until the server has processed them.
func (m *Member) RepeatAcks(ctx context.Context) (err error) {
	if m.replicated.Load() {
		_, err = m.repeatAcks(ctx)
	}
	return err
}

// repeatAcks also returns the durable's state after the acks.
func (m *Member) repeatAcks(ctx context.Context) (*jetstream.ConsumerInfo, error) {
	m.mu.Lock()
	created, acks := m.created, m.acks.list // the list only grows at its end, so this part stays as it is
	m.mu.Unlock()
	durable, err := m.durable(ctx)
	if err != nil || durable.NumAckPending == 0 || !durable.Created.Equal(created) {
		return durable, err
	}
	// A durable that is behind its acks has lost data, and its sequences may now be those of other events.
	if slices.ContainsFunc(acks, func(a ack) bool { return a.seq > durable.Delivered.Stream }) {
		m.mu.Lock()
		defer m.mu.Unlock()
		m.acks.list = nil
		return durable, nil
	}
	var sequences []uint64
	for _, a := range acks {
		if a.seq > durable.AckFloor.Stream && time.Since(a.at) < m.repairTime() {
			sequences = append(sequences, a.seq)
		}
	}
	if len(sequences) == 0 {
		return durable, nil
	}
	if err := send(ctx, m.board.bus, durable, sequences, []byte("+ACK")); err != nil {
		return nil, err
	}
	return m.durable(ctx)
}
