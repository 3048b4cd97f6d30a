package deadletter

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/engine/check"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/engine/wire"
	"jetmesh/internal/message/cloudevent"
	"jetmesh/internal/natsx/streamread"
	"jetmesh/mesh"
)

// DeadLetters returns a page of dead letters, newest first, without payloads. limit is 1 to 200. Pass "" as cursor for
// the first page, then the returned next, which is "" on the last page. Dead letters stored under a subscription's
// former names are included.
func (st *Store) DeadLetters(ctx context.Context, f meshtype.DeadFilter, limit int, cursor string) (page []meshtype.DeadLetter, next string, err error) {
	return st.Search(ctx, f, limit, cursor, Everything())
}

// A Narrowing filters a search of dead letters beyond its subject filter.
type Narrowing struct {
	Keep func(*meshtype.DeadLetter) bool
	Skip func(below uint64) uint64 // lowers the upper bound past letters that Keep would reject
	// LettersOf, unless it is nil, leaves out a letter if its event has a later one at the same subscription. It returns a
	// copy of the sequences that an event's letters may have.
	LettersOf func(eventID string) []uint64
}

// Everything returns a [Narrowing] that keeps all letters.
func Everything() Narrowing {
	return Narrowing{Keep: func(*meshtype.DeadLetter) bool { return true }, Skip: func(below uint64) uint64 { return below }}
}

// Search is [Store.DeadLetters] for the letters that a [Narrowing] keeps.
func (st *Store) Search(ctx context.Context, f meshtype.DeadFilter, limit int, cursor string, by Narrowing) (page []meshtype.DeadLetter, next string, err error) {
	if limit < 1 || limit > 200 {
		return nil, "", check.Errorf("limit", "must be 1 to 200, not %d", limit)
	}
	filters, err := st.deadFilters(ctx, f)
	if err != nil {
		return nil, "", err
	}
	stream, err := st.bus.JS.Stream(ctx, st.bus.Names.DeadStream())
	if err != nil {
		return nil, "", fmt.Errorf("mesh: open stream %s: %w", st.bus.Names.DeadStream(), err)
	}
	state := stream.CachedInfo().State
	below := state.LastSeq + 1
	if cursor != "" {
		if below, err = wire.ParseCursor("d2", f, cursor); err != nil {
			return nil, "", err
		}
	}
	latest := latestFilter{store: st, subjects: filters, lettersOf: by.LettersOf, latest: map[exhaustion]uint64{}}
	// Scan backwards, doubling the window until the page is full.
	for window := uint64(256); below > state.FirstSeq && len(page) <= limit; window *= 2 {
		if lower := by.Skip(below); lower <= state.FirstSeq {
			break
		} else if lower < below {
			below = lower
			window = 4
		}
		from := state.FirstSeq
		if below > window+from {
			from = below - window
		}
		found, err := st.deadBetween(ctx, filters, max(from, 1), below)
		if err == nil && by.LettersOf != nil {
			found, err = latest.apply(ctx, found, below)
		}
		if err != nil {
			return nil, "", err
		}
		found = slices.DeleteFunc(found, func(d meshtype.DeadLetter) bool { return !by.Keep(&d) })
		slices.Reverse(found)
		page = append(page, found...)
		below = from
	}
	if len(page) > limit {
		page = page[:limit]
		next = wire.CursorOf("d2", f, page[limit-1].Seq)
	}
	return page, next, nil
}

// EachDeadLetter calls fn with each matching dead letter, oldest first, without payloads. It stops at fn's first error.
func (st *Store) EachDeadLetter(ctx context.Context, f meshtype.DeadFilter, fn func(meshtype.DeadLetter) error) error {
	filters, err := st.deadFilters(ctx, f)
	if err != nil {
		return err
	}
	stream, err := st.bus.JS.Stream(ctx, st.bus.Names.DeadStream())
	if err != nil {
		return fmt.Errorf("mesh: open stream %s: %w", st.bus.Names.DeadStream(), err)
	}
	state := stream.CachedInfo().State
	const window = 20_000
	for from := max(state.FirstSeq, 1); from <= state.LastSeq; from += window {
		found, err := st.deadBetween(ctx, filters, from, min(from+window, state.LastSeq+1))
		if err != nil {
			return err
		}
		for _, letter := range found {
			if err := fn(letter); err != nil {
				return err
			}
		}
	}
	return nil
}

// deadFilters are the subjects of the dead letters that match, also of those under former names of a subscription.
func (st *Store) deadFilters(ctx context.Context, f meshtype.DeadFilter) ([]string, error) {
	filter, err := st.deadFilter(f)
	if err != nil || f.Subscription == "" {
		return []string{filter}, err
	}
	filters := []string{filter}
	former, err := st.registry.FormerNames(ctx, f.Subscription)
	for _, name := range former {
		f.Subscription = name
		filter, _ := st.deadFilter(f)
		filters = append(filters, filter)
	}
	return filters, err
}

func (st *Store) deadFilter(f meshtype.DeadFilter) (string, error) {
	var errs []error
	for _, name := range []string{f.Subscription, f.Consumer} {
		if name != "" {
			errs = append(errs, check.Consumer(name))
		}
	}
	if f.Type != "" {
		errs = append(errs, check.Type("eventType", f.Type))
	}
	return st.bus.Names.DeadSubject(cmp.Or(f.Subscription, "*"), cmp.Or(f.Consumer, "*"), cmp.Or(f.Type, ">")), errors.Join(errs...)
}

// deadBetween reads the headers of the dead letters with sequences in [from, to).
func (st *Store) deadBetween(ctx context.Context, filters []string, from, to uint64) ([]meshtype.DeadLetter, error) {
	var found []meshtype.DeadLetter
	for _, filter := range filters {
		letters := streamread.Source{JS: st.bus.JS, Stream: st.bus.Names.DeadStream(), Subject: filter, HeadersOnly: true}
		err := letters.Between(ctx, from, to, func(msg *streamread.Message) bool {
			found = append(found, parseDeadLetter(msg.Header, nil, msg.Seq))
			return true
		})
		if err != nil {
			return nil, fmt.Errorf("mesh: list dead letters: %w", err)
		}
	}
	slices.SortFunc(found, func(a, b meshtype.DeadLetter) int { return cmp.Compare(a.Seq, b.Seq) })
	return found, nil
}

// DeadLetter reads one dead letter with its payload, or [meshtype.ErrNoDeadLetter].
func (st *Store) DeadLetter(ctx context.Context, seq uint64) (meshtype.DeadLetter, error) {
	stream, err := st.bus.JS.Stream(ctx, st.bus.Names.DeadStream())
	if err != nil {
		return meshtype.DeadLetter{}, fmt.Errorf("mesh: open stream %s: %w", st.bus.Names.DeadStream(), err)
	}
	msg, err := stream.GetMsg(ctx, seq)
	if errors.Is(err, jetstream.ErrMsgNotFound) {
		return meshtype.DeadLetter{}, fmt.Errorf("%w: %d", meshtype.ErrNoDeadLetter, seq)
	}
	if err != nil {
		return meshtype.DeadLetter{}, fmt.Errorf("mesh: read dead letter %d: %w", seq, err)
	}
	return parseDeadLetter(msg.Header, msg.Data, seq), nil
}

// DeadLetterDepths counts dead letters by subscription, omitting subscriptions with none. It uses the server's subject
// index: two round trips, plus one per 100,000 subjects.
func (st *Store) DeadLetterDepths(ctx context.Context) (map[string]uint64, error) {
	stream, err := st.bus.JS.Stream(ctx, st.bus.Names.DeadStream())
	if err != nil {
		return nil, fmt.Errorf("mesh: open stream %s: %w", st.bus.Names.DeadStream(), err)
	}
	return st.DeadDepths(ctx, stream)
}

// DeadDepths is [Store.DeadLetterDepths] on a stream that is already open.
func (st *Store) DeadDepths(ctx context.Context, stream jetstream.Stream) (map[string]uint64, error) {
	depths := map[string]uint64{}
	if stream.CachedInfo().State.Msgs == 0 {
		return depths, nil
	}
	info, err := stream.Info(ctx, jetstream.WithSubjectFilter(st.bus.Names.DeadSubject("*", "*", ">")))
	if err != nil {
		return nil, fmt.Errorf("mesh: count dead letters: %w", err)
	}
	for subject, n := range info.State.Subjects {
		depths[wire.SubscriptionOf(st.bus.Names, subject)] += n
	}
	return depths, nil
}

// DiscardDeadLetter deletes a dead letter permanently. The event's row and record stay.
func (st *Store) DiscardDeadLetter(ctx context.Context, seq uint64) error {
	stream, err := st.bus.JS.Stream(ctx, st.bus.Names.DeadStream())
	if err != nil {
		return fmt.Errorf("mesh: open stream %s: %w", st.bus.Names.DeadStream(), err)
	}
	if err := stream.DeleteMsg(ctx, seq); err != nil {
		// The server's error does not tell a missing message from a fault.
		if _, missing := st.DeadLetter(ctx, seq); errors.Is(missing, meshtype.ErrNoDeadLetter) {
			return missing
		}
		return fmt.Errorf("mesh: discard dead letter %d: %w", seq, err)
	}
	return nil
}

// parseDeadLetter reads a message that [Store.Bury] wrote. It leaves missing or unreadable fields empty, so that
// operators still see a malformed dead letter.
func parseDeadLetter(header nats.Header, data []byte, seq uint64) meshtype.DeadLetter {
	e, _ := mesh.ParseMessage(header, data) // ParseMessage leaves the mesh-* headers out of Event.Headers
	d := meshtype.DeadLetter{Event: e, Seq: seq}
	d.Subscription = header.Get(hdrDeadSubscription)
	d.ErrorCode = header.Get(hdrDeadCode)
	d.ErrorMessage = cloudevent.PercentDecode(header.Get(hdrDeadMessage))
	d.RetryCount, _ = strconv.Atoi(header.Get(cloudevent.HdrRetryCount))
	d.DiedAt, _ = time.Parse(time.RFC3339Nano, header.Get(hdrDeadAt))
	d.StreamSeq, _ = strconv.ParseUint(header.Get(hdrDeadSeq), 10, 64)
	// Malformed attempts are left empty, so that the letter is still listed.
	_ = json.Unmarshal([]byte(cloudevent.PercentDecode(header.Get(hdrDeadAttempts))), &d.Attempts)
	return d
}

// deadLetterScanSize is how many sequences one call of [Store.DeadLettersFrom] scans.
const deadLetterScanSize = 1000

// DeadLettersFrom reads a batch of dead letters starting at seq, oldest first, without payloads. next is the sequence
// to continue from, or 0 at the end.
func (st *Store) DeadLettersFrom(ctx context.Context, seq uint64) (letters []meshtype.DeadLetter, next uint64, err error) {
	stream, err := st.bus.JS.Stream(ctx, st.bus.Names.DeadStream())
	if err != nil {
		return nil, 0, fmt.Errorf("mesh: open stream %s: %w", st.bus.Names.DeadStream(), err)
	}
	state := stream.CachedInfo().State
	seq = max(seq, state.FirstSeq, 1)
	if seq > state.LastSeq {
		return nil, 0, nil
	}
	all := st.bus.Names.DeadSubject("*", "*", ">")
	if letters, err = st.deadBetween(ctx, []string{all}, seq, seq+deadLetterScanSize); err != nil {
		return nil, 0, err
	}
	next = seq + deadLetterScanSize
	if next > state.LastSeq {
		next = 0
	}
	return letters, next, nil
}
