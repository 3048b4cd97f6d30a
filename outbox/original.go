package outbox

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/retry"
	"jetmesh/mesh"
)

const (
	restLooks = 6 // between two requests for outcomes nobody seems to ask
	restEvery = 60 * time.Millisecond
)

// originalRests refuses ids whose outcomes a relay reads.
func (o Operator) originalRests(ctx context.Context, ids []string) error {
	for look := range restLooks {
		if look > 0 {
			if err := retry.Sleep(ctx, restEvery); err != nil {
				return err
			}
		}
		readers, err := o.Mesh.OutcomeReaders(ctx)
		if unanswered := (*mesh.UnansweredError)(nil); errors.As(err, &unanswered) {
			if slices.ContainsFunc(ids, func(id string) bool { return slices.Contains(unanswered.Durables, o.Mesh.Names.OutcomesDurable(id)) }) {
				return err
			}
		} else if err != nil {
			return err
		}
		for _, r := range readers {
			if r.Waiting > 0 && slices.Contains(ids, r.Source) {
				return &AdoptionError{r.Source, "its relay is active, so the original is in use: stop that relay permanently, then try again in 5 s. " +
					"If both databases stay in use there is nothing to adopt: run `jetmesh outbox detach` on a clone, or start it with `jetmesh serve --adopt-copy`"}
			}
		}
	}
	return nil
}

// shares refuses an id that was named if it is unknown on the mesh, or another outbox's: the event of its oldest outcome has no row here.
func (o Operator) shares(ctx context.Context, id string) error {
	names := o.Mesh.Names
	stream, err := o.Mesh.JetStream().Stream(ctx, names.OutcomesStream())
	if err != nil {
		return fmt.Errorf("outbox: open stream %s: %w", names.OutcomesStream(), err)
	}
	_, err = stream.Consumer(ctx, names.OutcomesDurable(id))
	if errors.Is(err, jetstream.ErrConsumerNotFound) {
		return &AdoptionError{id, "no outbox of that id has had a relay on this mesh; `jetmesh doctor` lists the outboxes with unread outcomes"}
	}
	if err != nil {
		return fmt.Errorf("outbox: look up durable %s: %w", names.OutcomesDurable(id), err)
	}
	oldest, err := stream.GetMsg(ctx, 1, jetstream.WithGetMsgSubject(names.OutcomeSubject(id)))
	if errors.Is(err, jetstream.ErrMsgNotFound) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("outbox: read the outcomes of %s: %w", id, err)
	}
	batch, err := mesh.ParseOutcomes(oldest.Data)
	if err != nil {
		return fmt.Errorf("outbox: read the outcomes of %s: %w", id, err)
	}
	var events []string
	for i := range batch.Outcomes {
		if id := batch.Outcomes[i].EventID; checkUUID("id", id) == nil {
			events = append(events, id)
		}
	}
	var known bool
	if err := o.db().QueryRow(ctx, o.Schema.sql(`select exists (select from {{schema}}.outbox where id = any($1::uuid[]))`), events).Scan(&known); err != nil {
		return fmt.Errorf("outbox: look for the events of %s: %w", id, err)
	}
	if !known {
		return &AdoptionError{id, "the id belongs to another outbox: its waiting outcomes match no event of this outbox"}
	}
	return nil
}
