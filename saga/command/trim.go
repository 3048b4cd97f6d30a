package command

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/nats-io/nats.go/jetstream"
	"golang.org/x/sync/errgroup"

	"jetmesh/internal/engine/bus"
	"jetmesh/internal/natsx/kv"
	"jetmesh/internal/natsx/streamread"
	"jetmesh/internal/retry"
)

// Thresholds, as fractions of the bucket's size limit.
const (
	trimThreshold   = 0.5 // above this, succeeded commands lose payload and attempts, the oldest first
	refuseThreshold = 0.9 // above this, new commands are refused: existing documents need room to grow
)

// ErrFull means that the bucket of commands has no room for new commands. Existing commands are still executed.
var ErrFull = errors.New("command: the bucket of compensation commands is 90% full and takes no new commands: execute or skip waiting commands, or enlarge the bucket")

// fullerThan reports whether a bucket uses more than the given fraction of its size limit.
func fullerThan(info *jetstream.StreamInfo, share float64) bool {
	limit := info.Config.MaxBytes
	return limit > 0 && float64(info.State.Bytes) > share*float64(limit)
}

// A trimmer frees space in the bucket by reducing succeeded commands. One pass in stream order is enough, because a
// command that settles later is rewritten at the end of the stream.
type trimmer struct {
	sweep   *sweep
	created time.Time // creation time of the stream, to detect that it was recreated
	next    uint64    // stream sequence at which trimming continues
}

const (
	trimPageSize    = 200 // documents read between checks of the bucket's size
	trimConcurrency = 16
)

func (t *trimmer) run(ctx context.Context) {
	for range retry.Every(ctx, t.sweep.interval) {
		if err := t.trim(ctx); err != nil && ctx.Err() == nil {
			bus.LogFault(t.sweep.log, err).Msg("cannot trim succeeded commands, retrying")
		}
	}
}

// trim reduces commands until the bucket is below the threshold or no command is left to trim.
func (t *trimmer) trim(ctx context.Context) error {
	stream, err := t.sweep.store.open(ctx)
	if err != nil {
		return err
	}
	info := stream.CachedInfo()
	if !info.Created.Equal(t.created) || info.State.LastSeq < t.next {
		t.created = info.Created
		t.next = 1
	}
	for reported := t.sweep.reportedSeq(); t.next <= reported && fullerThan(info, trimThreshold); {
		var ids []string
		next, scanned := reported+1, 0
		documents := t.sweep.store.source()
		documents.HeadersOnly = true
		err := documents.Between(ctx, t.next, reported+1, func(msg *streamread.Message) bool {
			if i, ok := parseIndex(msg.Header); ok && i.status == StatusSucceeded {
				ids = append(ids, t.sweep.store.bucket().Key(msg.Subject))
			}
			scanned++
			if scanned == trimPageSize {
				next = msg.Seq + 1
			}
			return scanned < trimPageSize
		})
		if err != nil {
			return fmt.Errorf("command: look for commands that succeeded: %w", err)
		}
		var trimming errgroup.Group
		trimming.SetLimit(trimConcurrency)
		for _, id := range ids {
			trimming.Go(func() error { return t.sweep.store.trim(ctx, stream, id) })
		}
		if err := trimming.Wait(); err != nil {
			return err
		}
		t.next = next
		if info, err = stream.Info(ctx); err != nil {
			return fmt.Errorf("command: ask for the size of the bucket: %w", err)
		}
	}
	return nil
}

// trim reduces a succeeded command to the fields that prevent a second execution. Its expiry time stays the same.
func (s store) trim(ctx context.Context, stream jetstream.Stream, id string) error {
	c, revision, err := s.getFrom(ctx, stream, id)
	left := c.ExpiresAt.Sub(now(s.m)).Round(time.Second)
	if errors.Is(err, ErrNotFound) || err == nil && (c.Status != StatusSucceeded || c.Digest != "" || left < time.Minute) {
		return nil
	}
	if err != nil {
		return err
	}
	data, err := c.encodeTrimmed()
	if err != nil {
		return fmt.Errorf("command: encode command %s: %w", id, err)
	}
	ctx, cancel := context.WithTimeout(ctx, writeTimeout)
	defer cancel()
	_, err = s.m.JetStream().PublishMsg(ctx, s.bucket().Message(id, data, revision), jetstream.WithMsgTTL(left))
	if err != nil && !kv.IsConflict(err) { // a conflict means that another process trimmed it first
		return fmt.Errorf("command: trim command %s: %w", id, err)
	}
	return nil
}
