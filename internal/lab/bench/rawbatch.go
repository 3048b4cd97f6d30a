package bench

import (
	"context"
	"encoding/json"
	"fmt"
	"runtime"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/google/uuid"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

const (
	rawBatchSize       = 1000 // the largest batch that a server accepts by default
	maxBatchesInFlight = 4    // about as many messages as a relay has in flight
	headerBatchID      = "Nats-Batch-Id"
	headerBatchSeq     = "Nats-Batch-Sequence"
	headerBatchCommit  = "Nats-Batch-Commit"
)

// allowBatches enables atomic batches on the events stream, and keeps its other settings.
func (b *bench) allowBatches(ctx context.Context) error {
	events, err := b.events(ctx)
	if err != nil {
		return err
	}
	cfg := events.CachedInfo().Config
	if cfg.AllowAtomicPublish {
		return nil
	}
	cfg.AllowAtomicPublish = true
	if _, err := b.js.UpdateStream(ctx, cfg); err != nil {
		return fmt.Errorf("allow atomic batches in stream %s: %w", cfg.Name, err)
	}
	return nil
}

// rawBatches publishes n messages in atomic batches, and returns the rate up to the last ack. Each batch has one ack.
func (b *bench) rawBatches(ctx context.Context, n int) (float64, error) {
	inbox := b.nc.NewInbox()
	var batches [][]*nats.Msg
	for from := 0; from < n; from += rawBatchSize {
		batch, err := b.makeBatch(from, min(rawBatchSize, n-from))
		if err != nil {
			return 0, err
		}
		batch[len(batch)-1].Reply = fmt.Sprintf("%s.%d", inbox, len(batch))
		batches = append(batches, batch)
	}

	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	room := make(chan struct{}, maxBatchesInFlight)
	done := make(chan error, 1)
	var left atomic.Int64
	left.Store(int64(len(batches)))
	acks, err := b.nc.Subscribe(inbox+".*", func(msg *nats.Msg) {
		if _, err := batchAck(msg); err != nil {
			fail(err)
			return
		}
		<-room
		if left.Add(-1) == 0 {
			done <- nil
		}
	})
	if err != nil {
		return 0, fmt.Errorf("subscribe to acks: %w", err)
	}
	defer acks.Unsubscribe() // fails only on a closed connection
	runtime.GC()
	began := time.Now()
	publish := func() error {
		for _, batch := range batches {
			select {
			case room <- struct{}{}:
			case <-ctx.Done():
				return ctx.Err()
			}
			for _, msg := range batch {
				if err := b.nc.PublishMsg(msg); err != nil {
					return err
				}
			}
		}
		return nil
	}
	published := make(chan struct{})
	go func() {
		defer close(published)
		if err := publish(); err != nil {
			fail(err)
		}
	}()
	err = awaitDone(ctx, done, &left)
	took := time.Since(began)
	if err != nil {
		fail(err)
	}
	<-published
	if err := context.Cause(ctx); err != nil {
		return 0, fmt.Errorf("publish batches: %w", err)
	}
	return perSecond(n, took), b.checkStored(ctx, n)
}

// makeBatch builds an atomic batch of n events, numbered from `from`.
func (b *bench) makeBatch(from, n int) ([]*nats.Msg, error) {
	batch := make([]*nats.Msg, n)
	for i := range batch {
		var err error
		if batch[i], err = b.rawMessage(b.event("raw", from+i)); err != nil {
			return nil, err
		}
	}
	markBatch(batch)
	return batch, nil
}

// markBatch adds the headers of an atomic batch. The last message commits the batch.
func markBatch(batch []*nats.Msg) {
	id := []string{uuid.NewString()}
	for i, msg := range batch {
		msg.Header[headerBatchID] = id
		msg.Header[headerBatchSeq] = []string{strconv.Itoa(i + 1)}
	}
	batch[len(batch)-1].Header[headerBatchCommit] = []string{"1"}
}

// batchAck verifies that a whole batch was stored, and returns the stream sequence of its last message. The last token
// of the ack's subject is the expected batch size.
func batchAck(msg *nats.Msg) (last uint64, err error) {
	var ack struct {
		Error *jetstream.APIError `json:"error"`
		Last  uint64              `json:"seq"`
		Count int                 `json:"count"`
	}
	if err := json.Unmarshal(msg.Data, &ack); err != nil {
		return 0, fmt.Errorf("an ack that cannot be read (status %q): %w", msg.Header.Get("Status"), err)
	}
	if ack.Error != nil {
		return 0, ack.Error
	}
	if want := msg.Subject[strings.LastIndexByte(msg.Subject, '.')+1:]; strconv.Itoa(ack.Count) != want {
		return 0, fmt.Errorf("a batch of %s messages was stored as %d", want, ack.Count)
	}
	return ack.Last, nil
}
