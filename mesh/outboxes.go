package mesh

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/google/uuid"
	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/retry"
)

// Errors of [Mesh.ForgetOutbox].
var (
	ErrNoOutbox    = errors.New("mesh: no outbox of this source id has a durable or outcomes here")
	ErrOutboxInUse = errors.New("mesh: a relay reads the outcomes of this outbox: stop that relay permanently, then try again in 5 s")
)

// UnreadOutcomes counts the messages of the outcomes stream by source id, also those of an outbox whose durable was deleted.
func (m *Mesh) UnreadOutcomes(ctx context.Context) (map[string]uint64, error) {
	stream, err := m.js.Stream(ctx, m.Names.OutcomesStream())
	var info *jetstream.StreamInfo
	if err == nil {
		info, err = stream.Info(ctx, jetstream.WithSubjectFilter(m.Names.OutcomeSubject("*")))
	}
	if err != nil {
		return nil, fmt.Errorf("mesh: count unread outcomes: %w", err)
	}
	unread := map[string]uint64{}
	for subject, n := range info.State.Subjects {
		unread[strings.TrimPrefix(subject, m.Names.OutcomeSubject(""))] = n
	}
	return unread, nil
}

// ForgetOutbox purges the outcomes of an outbox that is gone permanently, and deletes its durable; deleting the durable alone frees
// nothing. confirm, unless nil, gets the number of messages first and can refuse with an error. It needs the admin role.
func (m *Mesh) ForgetOutbox(ctx context.Context, source string, confirm func(messages uint64) error) (purged uint64, err error) {
	if id, err := uuid.Parse(source); err != nil || id.String() != source { // a wildcard would purge the outcomes of others
		return 0, fieldErrorf("source", "must be a UUID as `jetmesh doctor` prints it, not %q", clip(source, 60))
	}
	stream, err := m.js.Stream(ctx, m.Names.OutcomesStream())
	if err != nil {
		return 0, fmt.Errorf("mesh: look up stream %s: %w", m.Names.OutcomesStream(), err)
	}
	durable := m.Names.OutcomesDurable(source)
	exists, err := unreadDurable(ctx, stream, durable)
	if err != nil {
		return 0, err
	}
	unread, err := m.UnreadOutcomes(ctx)
	if err != nil {
		return 0, err
	}
	if !exists && unread[source] == 0 {
		return 0, ErrNoOutbox
	}
	if confirm != nil {
		if err := confirm(unread[source]); err != nil {
			return 0, err
		}
		return m.ForgetOutbox(ctx, source, nil) // a relay may have started meanwhile
	}
	if err := stream.Purge(ctx, jetstream.WithPurgeSubject(m.Names.OutcomeSubject(source))); err != nil {
		return 0, fmt.Errorf("mesh: purge the outcomes of %s: %w", source, err)
	}
	if err := stream.DeleteConsumer(ctx, durable); err != nil && !errors.Is(err, jetstream.ErrConsumerNotFound) {
		return 0, fmt.Errorf("mesh: delete durable %s: %w", durable, err)
	}
	return unread[source], nil
}

// unreadDurable returns [ErrOutboxInUse] if a relay pulls or acks. It looks several times, since a busy relay has no pull waiting.
func unreadDurable(ctx context.Context, stream jetstream.Stream, name string) (exists bool, err error) {
	var floor uint64
	for look := range 6 {
		c, err := stream.Consumer(ctx, name)
		if errors.Is(err, jetstream.ErrConsumerNotFound) {
			return false, nil
		}
		if err != nil {
			return false, fmt.Errorf("mesh: look up durable %s: %w", name, err)
		}
		info := c.CachedInfo()
		if info.NumWaiting > 0 || look > 0 && info.AckFloor.Consumer != floor {
			return true, ErrOutboxInUse
		}
		floor = info.AckFloor.Consumer
		if err := retry.Sleep(ctx, 60*time.Millisecond); err != nil {
			return true, err
		}
	}
	return true, nil
}
