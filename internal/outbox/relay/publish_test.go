package relay

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/nats-io/nats.go"

	"jetmesh/mesh"
)

// A stopping relay waits only for the acks of messages that it has sent, not for events that it has read but will no
// longer publish.
func TestUnpublishedEventsDoNotHoldUpTheEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := &publisher{s: &session{Relay: &Relay{cfg: Config{MaxInFlight: 64}}}, byMsg: map[*nats.Msg]*item{}}
		p.room = sync.NewCond(&p.mu)
		p.unsent = make([]outgoingMsg, 62)
		msg := &nats.Msg{}
		p.byMsg[msg] = &item{}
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
}

// Settled rows do not count towards markThreshold, so a backlog that settles quickly causes no early marks.
func TestOnlyUnsettledEventsBecomeOverdue(t *testing.T) {
	p := &publisher{s: &session{Relay: &Relay{cfg: Config{MaxInFlight: 64}}}}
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

// Each batch costs the server one flush, so a batch begins only when the window has room for a whole one.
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
		{32, 16, 0, false}, // a window below minBatch uses no batches
	} {
		p := &publisher{s: &session{Relay: &Relay{cfg: Config{MaxInFlight: c.most}}}, batched: c.batched, unsent: make([]outgoingMsg, c.open)}
		p.s.mode = modeChooser{fixed: true, batches: true}
		if full := p.full(&item{}); full != c.full {
			t.Errorf("%+v: full is %v; want the opposite", c, full)
		}
	}
}

// A relay publishes faster than it marks rows. Publishing must wait, or unsettled rows would pile up in memory.
func TestPublishingWaitsForMarks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &session{Relay: &Relay{m: &mesh.Mesh{}, cfg: Config{MaxInFlight: 64}}}
		p := &publisher{s: s, byID: map[string]*inFlightRow{}}
		s.mode.fixed = true
		p.room = sync.NewCond(&p.mu)
		for range maxUnmarked {
			p.inFlightRows = append(p.inFlightRows, &inFlightRow{publishedAt: time.Now()})
		}
		sent := make(chan error)
		go func() {
			p.mu.Lock()
			s.lease = &lease{relay: s.Relay} // an expired lease, so send fails as soon as it stops waiting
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
