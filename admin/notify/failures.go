package notify

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/engine/ledger"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/natsx/floors"
	"jetmesh/internal/natsx/kv"
	"jetmesh/internal/natsx/streamread"
	"jetmesh/internal/webhooks/endpoints"
	"jetmesh/mesh"
	"jetmesh/saga/command"
	"jetmesh/webhook"
)

const (
	// feedLookBack is how far back a new durable starts. It is within every dedupe window, so failures that a previous
	// durable reported are not reported again.
	feedLookBack = minDedupeWindow
	// feedMaxAge is the maximum age of a failure that is still reported, for example after all notifiers were down.
	feedMaxAge = 24 * time.Hour

	feedAckWait       = 15 * time.Second
	feedAckPending    = 1000
	feedPrefetch      = 100 // messages that one notifier pulls ahead
	feedCheckInterval = 5 * time.Second
)

// A failureFeed reads failures from the documents of one bucket. All notifiers of a mesh share one durable for it, so
// reading resumes where it stopped.
type failureFeed struct {
	n      *Notifier
	bucket string
	keys   string // pattern of the keys to read
	// decode extracts a failure from a document; ok is false if it has none. If the failure has been resolved since,
	// firstFailedAt is when it first occurred; otherwise firstFailedAt is zero.
	decode func(key string, data []byte) (about Notification, firstFailedAt time.Time, ok bool)
}

func (n *Notifier) feeds() []failureFeed {
	return []failureFeed{
		{n, n.m.Names.FailuresBucket(), ">", decodeEventFailure}, {n, n.m.Names.CommandsBucket(), ">", decodeCommandFailure}, {n, n.m.Names.FloorsBucket(), floors.Endpoint.Key(">"), decodeDisabledEndpoint},
	}
}

func (f failureFeed) subject(key string) string { return kv.Subject(f.bucket, key) }

// follow reads failures until ctx ends or an error occurs.
func (f failureFeed) follow(ctx context.Context) error {
	s, err := f.n.m.Open(ctx, kv.Stream(f.bucket))
	if err != nil {
		return err
	}
	c, err := s.Consumer(ctx, mesh.NotifyDurable)
	if errors.Is(err, jetstream.ErrConsumerNotFound) {
		since := f.n.m.Now().Add(-feedLookBack)
		c, err = s.CreateConsumer(ctx, jetstream.ConsumerConfig{
			Durable: mesh.NotifyDurable, Description: "notifications of failures", FilterSubject: f.subject(f.keys),
			DeliverPolicy: jetstream.DeliverByStartTimePolicy, OptStartTime: &since,
			AckPolicy: jetstream.AckExplicitPolicy, AckWait: feedAckWait, MaxAckPending: feedAckPending, MaxDeliver: -1,
		})
		if errors.Is(err, jetstream.ErrConsumerExists) { // another notifier created the durable first
			c, err = s.Consumer(ctx, mesh.NotifyDurable)
		}
	}
	if err != nil {
		return fmt.Errorf("notify: make the durable on bucket %s: %w", f.bucket, err)
	}
	batch := streamread.BatchSize(c, feedPrefetch)
	cc, err := c.Consume(func(msg jetstream.Msg) { f.handleAndAck(ctx, msg) }, jetstream.PullMaxMessages(batch))
	if err != nil {
		return fmt.Errorf("notify: read bucket %s: %w", f.bucket, err)
	}
	defer func() { cc.Drain(); <-cc.Closed() }()
	look := time.NewTicker(feedCheckInterval)
	defer look.Stop()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-cc.Closed():
			return fmt.Errorf("notify: reading bucket %s was ended by the server", f.bucket)
		case <-look.C:
		}
		// Poll the durable: its readers get no error when it is lost, for example with a server's disk.
		if _, err := c.Info(ctx); err != nil && ctx.Err() == nil {
			return fmt.Errorf("notify: ask for the durable on bucket %s: %w", f.bucket, err)
		}
		if limit := streamread.BatchSize(c, batch); limit < batch {
			return fmt.Errorf("notify: read bucket %s: the server has lowered max_request_batch to %d", f.bucket, limit)
		}
	}
}

// handleAndAck handles a failure's message, and acks it once the notifications about it are queued.
func (f failureFeed) handleAndAck(ctx context.Context, msg jetstream.Msg) {
	if ctx.Err() != nil {
		_ = msg.Nak() // leave the message to another notifier
		return
	}
	if err := f.handle(ctx, msg); err != nil {
		f.n.log.Debug().Err(err).Str("bucket", f.bucket).Msg("cannot process a failure for notifications; retrying")
		_ = msg.NakWithDelay(2 * time.Second)
		return
	}
	_ = msg.Ack()
}

func (f failureFeed) handle(ctx context.Context, msg jetstream.Msg) error {
	meta, err := msg.Metadata()
	if err != nil || (&streamread.Message{Header: msg.Headers()}).Deleted() || f.n.m.Now().Sub(meta.Timestamp) > feedMaxAge {
		return nil
	}
	about, firstFailedAt, ok := f.decode(strings.TrimPrefix(msg.Subject(), f.subject("")), msg.Data())
	if !ok {
		return nil
	}
	// Make sure that the view has every rule that was created before the failure.
	if err := f.n.view.catchUp(ctx, meta.Timestamp); err != nil {
		return err
	}
	return f.n.notify(ctx, about, firstFailedAt, false)
}

// firstFailure returns the first and last failed attempts. ok is false if there are none, or older ones were dropped.
func firstFailure(attempts []mesh.Attempt, retries int) (first, last mesh.Attempt, ok bool) {
	failed := 0
	for _, a := range attempts {
		if a.ErrorCode == "" {
			continue
		}
		failed++
		if failed == 1 {
			first = a
		}
		last = a
	}
	return first, last, failed > 0 && failed >= retries
}

// Failures that an operator set by hand are not reported.

func decodeEventFailure(_ string, data []byte) (about Notification, firstFailedAt time.Time, ok bool) {
	var r meshtype.Record
	if json.Unmarshal(data, &r) != nil || r.Status == meshtype.RecordFailed && r.Marked || ledger.CallsNobody(&r) {
		return about, firstFailedAt, false
	}
	about = Notification{
		Source: SourceDispatchFailed, At: r.UpdatedAt, OutboxID: r.Source, BusinessID: r.EventID, Subscription: r.Subscription, Consumer: r.Consumer, Type: r.EventType,
		AggregateType: r.AggregateType, AggregateID: r.AggregateID, IdempotencyKey: r.IdempotencyKey, Status: r.Status, RetryCount: r.RetryCount,
		MaxRetries: r.MaxRetries, NextRetryAt: r.NextRetryAt, TraceID: r.TraceID, ErrorCode: r.ErrorCode, ErrorMessage: r.ErrorMessage,
	}
	if r.Status == meshtype.RecordFailed && r.Exhausted || ledger.FunctionFails(&r) {
		about.givenUp = fmt.Sprintf("%s.%d", r.Subscription, r.Generation)
	}
	return about.withAttempts(r.Status == meshtype.RecordFailed, r.Attempts)
}

func decodeCommandFailure(_ string, data []byte) (about Notification, firstFailedAt time.Time, ok bool) {
	var c command.Command
	if json.Unmarshal(data, &c) != nil || c.Status == command.StatusFailed && c.Marked {
		return about, firstFailedAt, false
	}
	about = Notification{
		Source: SourceCommandFailed, At: c.UpdatedAt, BusinessID: c.ID, Consumer: c.Consumer, Type: c.Type, AggregateType: c.AggregateType, AggregateID: c.AggregateID,
		IdempotencyKey: c.IdempotencyKey, Status: c.Status, RetryCount: c.RetryCount, MaxRetries: c.MaxRetries, NextRetryAt: c.NextRetryAt,
		TraceID: c.TraceID, ErrorCode: c.ErrorCode, ErrorMessage: c.ErrorMessage,
	}
	if c.Status == command.StatusFailed && c.Exhausted {
		about.givenUp = fmt.Sprint(c.RetryCount)
	}
	return about.withAttempts(c.Status == command.StatusFailed, c.Attempts)
}

// decodeDisabledEndpoint reports a webhook endpoint each time it is disabled, automatically or by an operator.
func decodeDisabledEndpoint(key string, data []byte) (about Notification, firstFailedAt time.Time, ok bool) {
	var st webhook.State
	if json.Unmarshal(data, &st) != nil || !st.Disabled {
		return about, firstFailedAt, false
	}
	subscription, endpoint, _ := strings.Cut(strings.TrimPrefix(key, string(floors.Endpoint)), ".")
	if id, made := endpoints.IDOf(subscription); made {
		endpoint = id
	}
	why := ""
	if st.Reason != "" {
		why = ": " + st.Reason
	}
	return Notification{
		Source: SourceEndpointDisabled, Key: fmt.Sprintf("%s:%s:%s:%d", SourceEndpointDisabled, subscription, endpoint, st.ChangedAt.UnixMilli()), At: st.ChangedAt,
		BusinessID: endpoint, Subscription: subscription, Status: "disabled", ErrorCode: "endpoint_disabled",
		ErrorMessage: fmt.Sprintf("disabled by %s%s. Its events wait until it is enabled.", st.ChangedBy, why),
	}, firstFailedAt, true
}

// withAttempts completes the notification for a document's current failure or, if failed is false, for an earlier
// failure that has been resolved.
func (n Notification) withAttempts(failed bool, attempts []mesh.Attempt) (about Notification, firstFailedAt time.Time, ok bool) {
	if !failed {
		first, last, known := firstFailure(attempts, n.RetryCount)
		if !known || n.RetryCount == 0 {
			return n, firstFailedAt, false
		}
		firstFailedAt = first.StartedAt.Add(first.Duration)
		n.At = last.StartedAt.Add(last.Duration)
		n.ErrorCode = last.ErrorCode
		n.ErrorMessage = last.ErrorMessage
	}
	n.NoHandler = n.ErrorCode == mesh.CodeNoHandler
	return n, firstFailedAt, true
}
