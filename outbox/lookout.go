package outbox

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/nats-io/nats.go/jetstream"
	"github.com/rs/zerolog"

	"jetmesh/internal/retry"
	"jetmesh/mesh"
)

// A lookout keeps the takers up to date. A listing of all durables is long, and a mesh may have many relays, so there is one only when
// the stream has another number of consumers, or after listEvery. In between the relay asks for its own alone: see takers.stale. A
// durable that is made in place of another, as by `jetmesh subs filter`, changes no number; but the consumer is claimed first.
type lookout struct {
	mu        sync.Mutex // one look at a time
	consumers int        // of the stream, at the latest listing
	listed    time.Time
	until     time.Time         // until then each look is a listing: a consumer was claimed
	claims    map[string]string // by consumer whose rows wait: the subscription that has claimed it
}

const (
	// takersEvery is the time between looks. A relay whose looks failed for natsAway leaves the work to another one, whose
	// connection may be better.
	takersEvery = time.Second
	askedFor    = 5 * time.Second // see takers.stale
	askedMost   = 50              // durables; to list all is cheaper then
	claimsMost  = 10              // asked for at each look
	claimTime   = 5 * time.Second // from a claim to its durable
)

var (
	listEvery = time.Minute
	natsAway  = 15 * time.Second
)

// look asks for the state of the stream, and for what is not known of its durables; for all of them if they are to be fresh.
func (s *session) look(ctx context.Context, fresh bool) error {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	s.lookout.mu.Lock()
	defer s.lookout.mu.Unlock()
	stream, err := s.m.Events(ctx)
	if err != nil {
		return err
	}
	info := stream.CachedInfo()
	if err := s.checkStream(info); err != nil {
		return err
	}
	s.takers.divide(info)
	if err := s.watchClaims(ctx); err != nil {
		return err
	}
	l := &s.lookout
	if fresh || s.silent || info.State.Consumers != l.consumers || time.Since(l.listed) >= listEvery || time.Now().Before(l.until) {
		return s.list(ctx, info)
	}
	return s.ask(ctx, info, s.takers.stale())
}

// askFor is a look at some durables alone.
func (s *session) askFor(ctx context.Context, info *jetstream.StreamInfo, durables []string) error {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	s.lookout.mu.Lock()
	defer s.lookout.mu.Unlock()
	return s.ask(ctx, info, durables)
}

func (s *session) ask(ctx context.Context, info *jetstream.StreamInfo, durables []string) error {
	if len(durables) > askedMost {
		return s.list(ctx, info)
	}
	for _, name := range durables {
		d, _, err := s.m.Durable(ctx, name)
		if err != nil { // a listing tells whether its leader is away
			return s.list(ctx, info)
		}
		same, news, lags := s.takers.update(d)
		if !same {
			return s.list(ctx, info)
		}
		if news {
			s.wake.signal()
		}
		if lags {
			s.tellLag(d)
		}
	}
	return nil
}

// lookAnew has the takers be no older than two looks, for a judgement about messages.
func (s *session) lookAnew(ctx context.Context) error {
	s.lookout.mu.Lock()
	known := time.Since(s.lookout.listed) < takersEvery
	s.lookout.mu.Unlock()
	if known {
		return nil
	}
	return s.look(ctx, true)
}

// watchClaims notices who has claimed a consumer whose rows wait.
func (s *session) watchClaims(ctx context.Context) error {
	l := &s.lookout
	for _, consumer := range s.takers.missed(claimsMost) {
		name, err := s.m.ClaimedBy(ctx, consumer)
		if err != nil {
			return err
		}
		if l.claims[consumer] != name {
			l.until = time.Now().Add(claimTime)
		}
		if len(l.claims) >= missingMost {
			clear(l.claims)
		}
		l.claims[consumer] = name
	}
	return nil
}

func (s *session) list(ctx context.Context, info *jetstream.StreamInfo) error {
	list, err := s.m.Durables(ctx)
	unanswered := (*mesh.UnansweredError)(nil)
	if err != nil && !errors.As(err, &unanswered) {
		return err
	}
	if s.silent = unanswered != nil; s.silent {
		list = s.takers.keep(list, unanswered.Durables)
	}
	s.subscriptions.set(list, time.Now())
	claimed := map[string]bool{}
	for _, consumer := range tappedOnly(list) {
		name, err := s.m.ClaimedBy(ctx, consumer)
		if err != nil {
			return err
		}
		claimed[consumer] = name != ""
	}
	news, lagging := s.takers.set(list, info.State.LastSeq, claimed)
	if news {
		s.wake.signal()
	}
	for _, d := range lagging {
		s.tellLag(d)
	}
	s.lookout.consumers, s.lookout.listed = info.State.Consumers, time.Now()
	return nil
}

func (s *session) tellLag(d mesh.Durable) {
	s.log.Warn().Str("subscription", d.Subscription).Uint64("lag", d.Lag()).Int("ack_pending", d.AckPending).
		Msg("a subscription lags: further events of its consumers wait in the outbox until it has caught up")
}

// tappedOnly lists the consumers that are tapped and have no owner.
func tappedOnly(list []mesh.Durable) (consumers []string) {
	owned := map[string]bool{}
	for _, d := range list {
		for _, consumer := range d.Consumers {
			owned[consumer] = owned[consumer] || d.Kind == mesh.KindOwner
		}
	}
	for consumer, is := range owned {
		if !is {
			consumers = append(consumers, consumer)
		}
	}
	return consumers
}

// takersLoop keeps the takers up to date. While NATS does not answer the old ones stay, for a while; that the stream is
// another one, or gone, ends the session.
func (s *session) takersLoop(ctx context.Context) error {
	last := time.Now()
	for range retry.Every(ctx, takersEvery) {
		err := s.look(ctx, false)
		switch {
		case err == nil:
			last = time.Now()
		case errors.Is(err, errStreamChanged), errors.Is(err, jetstream.ErrStreamNotFound), time.Since(last) > natsAway:
			return err
		default:
			s.fault(zerolog.DebugLevel, err).Msg("durables cannot be listed")
		}
	}
	return nil
}
