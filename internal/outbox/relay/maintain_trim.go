package relay

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/nats-io/nats.go/jetstream"
	"github.com/rs/zerolog"

	"jetmesh/internal/natsx/natsconn"
	"jetmesh/internal/natsx/streamread"
	"jetmesh/internal/retry"
)

const (
	maxTrimSlices = 500 // most stream purges in one round of trimming
	purgeTimeout  = 30 * time.Second
)

// A trimmer removes acked messages from the events stream. The stream has no age limit, because a message that waits
// for its retry would expire, and the durable's ack floor would move past it.
//
// Normally the trimmer purges up to the first message that is still needed. If that frees too little space, it purges
// further, so that one event waiting for a retry cannot block all others. The unacked events in that range are
// republished from their rows.
type trimmer struct {
	s            *session
	routes       *routes
	routeWatcher *routeWatcher
	reclaimer    *reclaimer
	full         <-chan struct{} // the publisher signals here when the stream is full

	stream jetstream.Stream
}

// A subjectProgress says how far a durable has acked the messages that match one subject filter.
type subjectProgress struct {
	filter     string
	ackedBelow uint64
	durable    string // "" if no durable has to ack these messages
}

// trimLoop trims every TrimInterval, and when the stream is full. Relays of several outboxes may safely trim the same
// stream.
func (t *trimmer) trimLoop(ctx context.Context) error {
	select {
	case <-t.s.copier.Looked(): // the conversion of a stored tap may need old messages
	case <-t.full:
	}
	tick := time.NewTicker(t.s.tuning.TrimInterval)
	defer tick.Stop()
	// linkLostAt is when a round last read a message that may have been too large for a leaf node's link, which closes
	// the link. The next round would close it again, so trimming pauses.
	var last, linkLostAt time.Time
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-tick.C:
			if time.Since(linkLostAt) < time.Hour { // the relay that published the large message trims meanwhile
				continue
			}
		case <-t.full: // every rejected publish signals here, so limit the rate
			if time.Since(last) < time.Second || time.Since(linkLostAt) < time.Minute {
				continue
			}
		}
		last = time.Now()
		err := t.round(ctx)
		if err != nil && ctx.Err() == nil {
			t.s.logFault(zerolog.WarnLevel, err).Msg("the events stream cannot be trimmed")
		}
		if errors.Is(err, natsconn.ErrLostOnLink) && !natsconn.Of(t.s.m.JetStream()).MayScan(ctx, t.s.m.Names.EventsStream()) {
			linkLostAt = time.Now()
		}
	}
}

func (t *trimmer) round(ctx context.Context) (err error) {
	name := t.s.m.Names.EventsStream()
	if t.stream, err = t.s.m.JetStream().Stream(ctx, name); err != nil {
		return fmt.Errorf("open stream %s: %w", name, err)
	}
	info, err := t.stream.Info(ctx, jetstream.WithSubjectFilter(">"))
	if err != nil {
		return fmt.Errorf("look into stream %s: %w", name, err)
	}
	if info.State.Msgs == 0 {
		return nil
	}
	// Use the server's clock, which also stamps the messages.
	below, err := t.firstSeqSince(ctx, info, info.TimeStamp.Add(-t.s.cfg.StreamRetention))
	if err != nil {
		return err
	}
	below = max(below, trimTarget(info))
	if below <= info.State.FirstSeq {
		return nil
	}
	if aboveHighWater(info) {
		if err := t.routeWatcher.ensureFresh(ctx); err != nil {
			return err
		}
	}
	needed, by, err := t.firstNeeded(ctx, info, below)
	if err == nil && len(by) > 0 { // the cached ack floors may be stale: refresh them and check again
		if err = t.routeWatcher.refreshDurables(ctx, info, by); err == nil {
			needed, _, err = t.firstNeeded(ctx, info, below)
		}
	}
	if err != nil {
		return err
	}
	if needed == below || !aboveHighWater(info) {
		return t.trim(ctx, info.State.FirstSeq, needed)
	}
	return t.trimAndRepublish(ctx, info.State.FirstSeq, below)
}

// firstNeeded returns the first unacked message below a sequence, or below if there is none. by lists the durables that
// have such messages.
func (t *trimmer) firstNeeded(ctx context.Context, info *jetstream.StreamInfo, below uint64) (needed uint64, by []string, err error) {
	needed = below
	for _, s := range t.progressBySubject(info, below) {
		from := max(s.ackedBelow, info.State.FirstSeq)
		if from >= below {
			continue
		}
		seq, err := t.nextSeq(ctx, s.filter, from)
		if err != nil {
			return 0, nil, err
		}
		if seq < below && s.durable != "" && !slices.Contains(by, s.durable) {
			by = append(by, s.durable)
		}
		needed = min(needed, seq)
	}
	return needed, by, nil
}

// progressBySubject lists, for each subject filter of a durable, how far the durable has acked. It also lists the
// subjects that no durable reads, whose messages count as unacked.
func (t *trimmer) progressBySubject(info *jetstream.StreamInfo, below uint64) (all []subjectProgress) {
	names := t.s.m.Names
	for _, o := range t.routes.list() {
		if !aboveHighWater(info) && t.routes.idle(o, below) {
			o.AckFloor = max(o.AckFloor, below-1)
		}
		all = append(all, subjectProgress{names.ReplayFilter(o.Subscription), o.AckFloor + 1, o.Name})
		for _, consumer := range o.Consumers {
			all = append(all, subjectProgress{names.ConsumerFilter(consumer), o.AckFloor + 1, o.Name})
		}
	}
	taken := len(all)
	for subject := range info.State.Subjects {
		if !slices.ContainsFunc(all[:taken], func(s subjectProgress) bool { return subjectMatches(s.filter, subject) }) {
			all = append(all, subjectProgress{filter: subject})
		}
	}
	return all
}

// subjectMatches reports whether a subject matches a filter that ends in ">".
func subjectMatches(filter, subject string) bool {
	return strings.HasPrefix(subject, strings.TrimSuffix(filter, ">"))
}

// firstSeqSince finds, by binary search, the first sequence whose message is not older than at.
func (t *trimmer) firstSeqSince(ctx context.Context, info *jetstream.StreamInfo, at time.Time) (uint64, error) {
	low, high := info.State.FirstSeq, info.State.LastSeq+1
	if !info.State.FirstTime.Before(at) {
		return low, nil // skip the search: each of its reads may load a block of the stream
	}
	for low < high {
		middle := low + (high-low)/2
		msg, err := streamread.Head(ctx, t.stream, middle, jetstream.WithGetMsgSubject(">")) // the first message at or after middle
		if errors.Is(err, jetstream.ErrMsgNotFound) {
			high = middle
			continue
		}
		if err != nil {
			return 0, fmt.Errorf("read message %d of the events stream: %w", middle, err)
		}
		if msg.Time.Before(at) {
			low = msg.Sequence + 1
		} else {
			high = middle
		}
	}
	return low, nil
}

// nextSeq returns the first sequence at or after from that matches a filter, or MaxUint64 if there is none.
func (t *trimmer) nextSeq(ctx context.Context, filter string, from uint64) (uint64, error) {
	msg, err := streamread.Head(ctx, t.stream, from, jetstream.WithGetMsgSubject(filter))
	if errors.Is(err, jetstream.ErrMsgNotFound) {
		return math.MaxUint64, nil
	}
	if err != nil {
		return 0, fmt.Errorf("read the first message of %s from %d on: %w", filter, from, err)
	}
	return msg.Sequence, nil
}

// trim removes all messages below a sequence. The server accepts no publish during a purge, so trim purges in slices,
// and for at most a tenth of the time.
func (t *trimmer) trim(ctx context.Context, first, below uint64) error {
	for range maxTrimSlices {
		if first >= below {
			return nil
		}
		first = min(first+t.s.tuning.TrimSlice, below)
		began := time.Now()
		if err := t.purge(ctx, first); err != nil {
			return err
		}
		if err := retry.Sleep(ctx, 9*time.Since(began)); err != nil {
			return err
		}
	}
	return nil
}

func (t *trimmer) purge(ctx context.Context, below uint64) error {
	ctx, cancel := context.WithTimeout(ctx, purgeTimeout)
	defer cancel()
	if err := t.stream.Purge(ctx, jetstream.WithPurgeSequence(below)); err != nil {
		return fmt.Errorf("purge the events stream below %d: %w", below, err)
	}
	return nil
}
