package command

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/nats-io/nats.go/jetstream"
	"golang.org/x/sync/errgroup"

	"jetmesh/internal/jsx/kv"
	"jetmesh/internal/jsx/streamread"
	"jetmesh/internal/retry"
)

// Shares of the bucket's size.
const (
	trimAbove   = 0.5 // commands that succeeded lose their payload and attempts, the oldest first
	refuseAbove = 0.9 // no new ones are taken: a document grows when its command is claimed, or fails
)

// ErrFull: the bucket of commands has no room for new ones. Those that exist go on.
var ErrFull = errors.New("command: the bucket of compensation commands is 90% full and takes no new commands: execute or skip waiting commands, or enlarge the bucket")

// fuller reports whether a bucket holds more than a share of its limit.
func fuller(info *jetstream.StreamInfo, share float64) bool {
	most := info.Config.MaxBytes
	return most > 0 && float64(info.State.Bytes) > share*float64(most)
}

// A trimmer makes room in the bucket. It goes through the documents in the order in which they were
// written: trimmed documents, and those that settle later, are written after its position.
type trimmer struct {
	w       *sweep
	created time.Time // of the bucket
	next    uint64    // everything before it was looked at
}

const (
	trimPage   = 200 // documents between looks at the bucket's size
	trimAtOnce = 16
)

func (t *trimmer) run(ctx context.Context) {
	for range retry.Every(ctx, t.w.interval) {
		if err := t.trim(ctx); err != nil && ctx.Err() == nil {
			logFault(t.w.log, err).Msg("cannot trim succeeded commands, retrying")
		}
	}
}

// trim goes on until there is room again, or nothing to trim.
func (t *trimmer) trim(ctx context.Context) error {
	stream, err := t.w.s.open(ctx)
	if err != nil {
		return err
	}
	info := stream.CachedInfo()
	if !info.Created.Equal(t.created) || info.State.LastSeq < t.next {
		t.created, t.next = info.Created, 1
	}
	for told := t.w.told(); t.next <= told && fuller(info, trimAbove); {
		var ids []string
		next, looked := told+1, 0
		documents := t.w.s.source()
		documents.HeadersOnly = true
		err := documents.Between(ctx, t.next, told+1, func(msg *streamread.Message) bool {
			if i, ok := parseIndex(msg.Header); ok && i.status == StatusSucceeded {
				ids = append(ids, t.w.s.bucket().Key(msg.Subject))
			}
			if looked++; looked == trimPage {
				next = msg.Seq + 1
			}
			return looked < trimPage
		})
		if err != nil {
			return fmt.Errorf("command: look for commands that succeeded: %w", err)
		}
		var trimming errgroup.Group
		trimming.SetLimit(trimAtOnce)
		for _, id := range ids {
			trimming.Go(func() error { return t.w.s.trim(ctx, stream, id) })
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

// trim reduces a succeeded command to the fields that keep it from being done again, for as long as it was to be remembered.
func (s store) trim(ctx context.Context, stream jetstream.Stream, id string) error {
	c, revision, err := s.getFrom(ctx, stream, id)
	left := c.ExpiresAt.Sub(now(s.m)).Round(time.Second)
	if errors.Is(err, ErrNotFound) || err == nil && (c.Status != StatusSucceeded || c.Digest != "" || left < time.Minute) {
		return nil
	}
	if err != nil {
		return err
	}
	data, err := c.remains()
	if err != nil {
		return fmt.Errorf("command: encode command %s: %w", id, err)
	}
	ctx, cancel := context.WithTimeout(ctx, writeTimeout)
	defer cancel()
	_, err = s.m.JetStream().PublishMsg(ctx, s.bucket().Message(id, data, revision), jetstream.WithMsgTTL(left))
	if err != nil && !kv.IsConflict(err) { // another process trims, too
		return fmt.Errorf("command: trim command %s: %w", id, err)
	}
	return nil
}
