package outbox

import (
	"context"
	"errors"
	"fmt"

	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/engine/wire"
	"jetmesh/internal/natsx/natsconn"
	"jetmesh/internal/natsx/streamread"
	"jetmesh/outbox/internal/store"
)

// requireInactive returns an error if a relay is reading the outcomes of any of the source ids.
func (o Operator) requireInactive(ctx context.Context, ids []string) error {
	for _, id := range ids {
		seen, err := natsconn.Of(o.Mesh.JetStream()).ObserveDurable(ctx, o.Mesh.Names.OutcomesStream(), o.Mesh.Names.OutcomesDurable(id))
		if err != nil {
			return err
		}
		if seen.Pulled {
			return &AdoptionError{id, "its relay is active, so the original is in use: stop that relay permanently, then try again in 5 s. " +
				"If both databases stay in use there is nothing to adopt: run `jetmesh outbox detach` on a clone, or start it with `jetmesh serve --adopt-copy`"}
		}
	}
	return nil
}

// requireSharedEvents checks a source id that the operator named. It returns an error if the mesh does not know the id,
// or if no event in the id's oldest outcome message has a row here, which means that the id is another outbox's.
func (o Operator) requireSharedEvents(ctx context.Context, id string) error {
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
	oldest, err := streamread.First(ctx, stream, names.OutcomeSubject(id), 1)
	if oldest == nil {
		return err
	}
	batch, err := wire.ParseOutcomes(oldest.Data)
	if err != nil {
		return fmt.Errorf("outbox: read the outcomes of %s: %w", id, err)
	}
	var events []string
	for i := range batch.Outcomes {
		if id := batch.Outcomes[i].EventID; store.CheckUUID("id", id) == nil {
			events = append(events, id)
		}
	}
	var known bool
	if err := o.db().QueryRow(ctx, o.schema().SQL(`select exists (select from {{schema}}.outbox where id = any($1::uuid[]))`), events).Scan(&known); err != nil {
		return fmt.Errorf("outbox: look for the events of %s: %w", id, err)
	}
	if !known {
		return &AdoptionError{id, "the id belongs to another outbox: its waiting outcomes match no event of this outbox"}
	}
	return nil
}
