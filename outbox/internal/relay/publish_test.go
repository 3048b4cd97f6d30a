package relay

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/nats-io/nats.go"

	"jetmesh/mesh"
)

// What was read and will not be published any more keeps a relay that ends from nothing: it waits for answers alone.
func TestUnpublishedEventsDoNotHoldUpTheEnd(t *testing.T) {
	for name, unpublished := range map[string]func(*publisher, []*item){
		"collected": func(p *publisher, items []*item) {
			for _, it := range items {
				p.unsent = append(p.unsent, outgoingMsg{it, &nats.Msg{}})
			}
		},
		"let through": func(p *publisher, items []*item) { p.gate.ready = items },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p := &publisher{s: &session{Relay: &Relay{cfg: Config{MaxInFlight: 64}}}, byMsg: map[*nats.Msg]*item{}, gate: newOrderGate()}
				p.room = sync.NewCond(&p.mu)
				unpublished(p, make([]*item, 62))
				msg := &nats.Msg{}
				p.byMsg[msg] = &item{}
				p.closeGate()
				ended := false
				go func() {
					p.awaitAcks(t.Context())
					ended = true
				}()
				synctest.Wait()
				p.mu.Lock()
				p.take(msg)
				p.mu.Unlock()
				synctest.Wait()
				if !ended {
					t.Error("it waits on")
				}
			})
		})
	}
}

// Marks of a fast backlog wait for its outcomes: what is settled takes no room among what is not marked.
func TestOnlyUnsettledEventsBecomeOverdue(t *testing.T) {
	p := &publisher{s: &session{Relay: &Relay{cfg: Config{MaxInFlight: 64}}}, gate: newOrderGate()}
	p.room = sync.NewCond(&p.mu)
	published := time.Now().Add(-time.Second)
	for range markThreshold {
		p.inFlightRows = append(p.inFlightRows, &inFlightRow{publishedAt: published, settled: true}, &inFlightRow{publishedAt: published})
	}
	p.inFlightRows = p.inFlightRows[2:] // one too few
	if due := p.takeOverflow(); len(due) > 0 {
		t.Errorf("%d of %d are to be marked", len(due), markThreshold-1)
	}
	p.inFlightRows = append(p.inFlightRows, &inFlightRow{publishedAt: published})
	if due := p.takeOverflow(); len(due) != markThreshold {
		t.Errorf("%d of %d are to be marked", len(due), markThreshold)
	}
}

// What a batch costs the server is a flush, so none is cut short for want of room.
func TestBatchIsBegunWithRoomForAllOfIt(t *testing.T) {
	for _, c := range []struct {
		most, batched, open int
		full                bool
	}{
		{4096, 0, 0, false},
		{4096, 3096, 0, false},
		{4096, 3096, 999, false},
		{4096, 3097, 0, true},
		{4096, 4000, 0, true},
		{64, 0, 0, false},
		{64, 0, 63, false},
		{64, 0, 64, true},
		{64, 64, 0, true},
		{32, 16, 0, false}, // no batch is as small
	} {
		p := &publisher{s: &session{Relay: &Relay{cfg: Config{MaxInFlight: c.most}}}, batched: c.batched, unsent: make([]outgoingMsg, c.open), gate: newOrderGate()}
		p.s.pace = modeChooser{fixed: true, batches: true}
		if full := p.full(&item{}); full != c.full {
			t.Errorf("%+v: full is %v; want the opposite", c, full)
		}
	}
}

// A relay publishes faster than it marks: what nobody settles must not gather in its memory.
func TestPublishingWaitsForMarks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &session{Relay: &Relay{m: &mesh.Mesh{}, cfg: Config{MaxInFlight: 64}}}
		p := &publisher{s: s, byID: map[string]*inFlightRow{}, gate: newOrderGate()}
		s.pace.fixed = true
		p.room = sync.NewCond(&p.mu)
		for range maxUnmarked {
			p.inFlightRows = append(p.inFlightRows, &inFlightRow{publishedAt: time.Now()})
		}
		sent := make(chan error)
		go func() {
			p.mu.Lock()
			s.lease = &lease{relay: s.Relay} // over at once: what is sent is refused
			p.mu.Unlock()
			sent <- p.send(t.Context(), &item{})
		}()
		waits := func() bool {
			synctest.Wait()
			select {
			case err := <-sent:
				if err != errLeaseLost {
					t.Error(err)
				}
				return false
			default:
				return true
			}
		}
		if !waits() {
			t.Fatal("nothing waits for marks")
		}
		due := p.takeDue(time.Now().Add(time.Hour))
		if !waits() {
			t.Error("nothing waits for what is being marked")
		}
		p.marked(due)
		if waits() {
			t.Error("it waits on")
		}
	})
}
