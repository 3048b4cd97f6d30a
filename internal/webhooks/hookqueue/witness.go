package hookqueue

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/engine/wire"
	"jetmesh/internal/natsx/floors"
	"jetmesh/internal/natsx/kv"
	"jetmesh/internal/natsx/natsconn"
	"jetmesh/internal/natsx/streamread"
	"jetmesh/internal/webhooks/hookstream"
	"jetmesh/mesh"
)

// Routed says which events had reached their queues, or a [Gap], at one moment. It is stored; keep its JSON.
type Routed struct {
	At     time.Time            `json:"at"`
	Behind map[string]time.Time `json:"behind,omitempty"` // by consumer: when its oldest unrouted event was sent
}

// Until returns the time before which all events of the consumers were routed.
func (r Routed) Until(consumers ...string) time.Time {
	until := r.At
	for _, consumer := range consumers {
		if since, behind := r.Behind[consumer]; behind && since.Before(until) {
			until = since
		}
	}
	return until
}

// A Witness is a message that the admin servers of one outbox keep in the queues' stream. A stream loses only its
// latest messages, so if it has a Witness, it has lost no event that was routed by then. It is stored; keep its JSON.
type Witness struct {
	Number int64  `json:"number"`
	Routed Routed `json:"routed"`

	seq uint64
}

// Witness returns the latest witness of an outbox. It is zero if the stream has none.
func (s Store) Witness(ctx context.Context, source string) (w Witness, err error) {
	stream, err := s.js.Stream(ctx, s.names.Queues())
	if err != nil {
		return w, err
	}
	msg, err := stream.GetLastMsgForSubject(ctx, s.names.WitnessSubject(source))
	if errors.Is(err, jetstream.ErrMsgNotFound) {
		return w, nil
	}
	if err != nil {
		return w, fmt.Errorf("mesh: read the witness of the webhook queues: %w", err)
	}
	_ = json.Unmarshal(msg.Data, &w) // an unreadable witness proves nothing
	w.seq = msg.Sequence
	return w, nil
}

// ReplaceWitness stores next, unless the stream has changed its witness since old was read. It may return [ErrFull].
func (s Store) ReplaceWitness(ctx context.Context, source string, old, next Witness) error {
	data, err := json.Marshal(next)
	if err != nil {
		return fmt.Errorf("mesh: encode the witness of the webhook queues: %w", err)
	}
	msg := &nats.Msg{Subject: s.names.WitnessSubject(source), Data: data, Header: nats.Header{}}
	msg.Header.Set(jetstream.ExpectedLastSubjSeqHeader, strconv.FormatUint(old.seq, 10))
	stream, err := s.js.Stream(ctx, s.names.Queues())
	if err != nil {
		return err
	}
	if err = s.js.PublishWithRetry(ctx, msg); natsconn.IsStreamFull(err) {
		return fmt.Errorf("%w: %w", ErrFull, err)
	}
	if err != nil || old.seq == 0 {
		return err
	}
	return stream.Purge(ctx, jetstream.WithPurgeSubject(msg.Subject), jetstream.WithPurgeKeep(1))
}

// MarkSender notes in the stream that the queues get an outbox's events. It waits for no answer.
func (s Store) MarkSender(source string) {
	mark := &nats.Msg{Subject: s.names.WitnessSubject(hookstream.SenderMark + source), Header: nats.Header{jetstream.ExpectedLastSubjSeqHeader: {"0"}}}
	_ = s.m.Conn().PublishMsg(mark) // the caller's next write reports an error
}

// ForgetSender removes the mark and the gaps of an outbox that is gone.
func (s Store) ForgetSender(ctx context.Context, source string) error {
	if _, err := s.js.PurgeSubject(ctx, s.names.Queues(), s.names.WitnessSubject(hookstream.SenderMark+source)); err != nil {
		return err
	}
	all, err := s.Gaps(ctx)
	isOwn := func(g Gap) bool { return g.Source == source }
	for name, gaps := range all {
		if err == nil && slices.ContainsFunc(gaps, isOwn) {
			_, err = kv.Change(ctx, s.floors, floors.QueueGaps.Key(name), func(gaps *[]Gap, found bool) bool {
				*gaps = slices.DeleteFunc(*gaps, isOwn)
				return found
			})
		}
	}
	return err
}

// A StreamState changes with every message of the queues' stream.
type StreamState struct {
	// Run changes whenever the stream may have lost messages: with its leader, and when its only server restarts.
	Run string
	// Remote is true if that server is not the connection's. Only a failed request then shows its restart.
	Remote bool
	// Created identifies the stream. It changes when the store is lost.
	Created int64

	lastSeq, messages uint64
}

// Continues reports whether a Run is still the stream's. That Run may be from another connection, which knew the server.
func (st StreamState) Continues(run string) bool {
	return run == st.Run || st.Remote && strings.HasPrefix(run, st.Run+" ")
}

// StreamState takes one request.
func (s Store) StreamState(ctx context.Context) (StreamState, error) {
	stream, err := s.js.Stream(ctx, s.names.Queues())
	if err != nil {
		return StreamState{}, err
	}
	info, nc := stream.CachedInfo(), s.m.Conn()
	st := StreamState{Run: fmt.Sprint(info.Created.UnixNano()), Created: info.Created.UnixNano(), lastSeq: info.State.LastSeq, messages: info.State.Msgs}
	switch c := info.Cluster; {
	case c != nil && c.LeaderSince != nil:
		st.Run += fmt.Sprint(" ", c.LeaderSince.UnixNano())
	case c != nil && c.Leader != nc.ConnectedServerName():
		st.Remote = true
	default:
		st.Run += " " + nc.ConnectedServerId()
	}
	return st, nil
}

// FirstStoredAt returns when a queue's oldest event was stored, or zero if it is empty. An event that the upgrade has
// copied counts from the start of that backlog.
func (s Store) FirstStoredAt(ctx context.Context, name string) (time.Time, error) {
	stream, err := s.js.Stream(ctx, s.names.Queues())
	if err != nil {
		return time.Time{}, err
	}
	msg, err := streamread.First(ctx, stream, s.names.QueueSubject(name), 1)
	if msg == nil {
		return time.Time{}, err
	}
	var q meshtype.Queue
	if strings.HasSuffix(msg.Header.Get(jetstream.MsgIDHeader), wire.ConvertedSuffix) {
		_, _, err = s.floors.Load(ctx, floors.Queue.Key(name), &q)
	}
	return earlierTime(q.CopiedSince, msg.Time.UTC()), err
}

// EventIDs lists the events in a queue, in their order.
func (s Store) EventIDs(ctx context.Context, name string) (ids []string, err error) {
	source := streamread.Source{JS: s.js, Stream: s.names.Queues(), Subject: s.names.QueueSubject(name), HeadersOnly: true}
	err = source.All(ctx, func(msg *streamread.Message) bool {
		e, _ := mesh.ParseMessage(msg.Header, nil) // a malformed message has no id
		ids = append(ids, e.ID)
		return true
	})
	return ids, err
}
