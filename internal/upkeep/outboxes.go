package upkeep

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/google/uuid"
	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/engine"
	"jetmesh/internal/engine/marks"
	"jetmesh/internal/engine/outboxname"
	"jetmesh/internal/engine/subscribers"
	"jetmesh/internal/natsx/natsconn"
	"jetmesh/internal/webhooks/hookqueue"
	"jetmesh/mesh"
)

// Errors that [ForgetOutbox] returns.
var (
	ErrNoOutbox    = errors.New("mesh: no outbox of this source id has a durable or outcomes here")
	ErrOutboxInUse = errors.New("mesh: a relay reads the outcomes of this outbox: stop that relay permanently, then try again in 5 s")
)

// UnreadOutcomes counts the messages in the outcomes stream by source id, including outboxes whose durable was deleted.
func UnreadOutcomes(ctx context.Context, m *mesh.Mesh) (map[string]uint64, error) {
	info, err := natsconn.Of(m.JetStream()).CountSubjects(ctx, m.Names.OutcomesStream(), m.Names.OutcomeSubject("*"))
	if err != nil {
		return nil, err
	}
	unread := map[string]uint64{}
	for subject, n := range info.State.Subjects {
		unread[strings.TrimPrefix(subject, m.Names.OutcomeSubject(""))] = n
	}
	return unread, nil
}

// ForgetOutbox purges the outcomes of an outbox that is gone permanently, and deletes its durable, its report on
// topics and its gaps in webhook queues. Deleting only the durable would free no space. If confirm is not nil, it is first
// called with the number of messages, and can abort by returning an error. ForgetOutbox needs the admin role.
func ForgetOutbox(ctx context.Context, m *mesh.Mesh, source string, confirm func(messages uint64) error) (purged uint64, err error) {
	if id, err := uuid.Parse(source); err != nil || id.String() != source { // a wildcard would purge other outboxes' outcomes
		return 0, fieldErrorf("source", "must be a UUID as `jetmesh doctor` prints it, not %.60q", source)
	}
	stream, err := m.JetStream().Stream(ctx, m.Names.OutcomesStream())
	if err != nil {
		return 0, fmt.Errorf("mesh: look up stream %s: %w", m.Names.OutcomesStream(), err)
	}
	durable := m.Names.OutcomesDurable(source)
	seen, err := natsconn.Of(m.JetStream()).ObserveDurable(ctx, m.Names.OutcomesStream(), durable)
	if err != nil || seen.Pulled || seen.Acked {
		return 0, cmp.Or(err, ErrOutboxInUse)
	}
	unread, err := UnreadOutcomes(ctx, m)
	if err != nil {
		return 0, err
	}
	reports := subscribers.Open(m.JetStream(), m.Names)
	report, err := reports.Report(ctx, source)
	if err != nil {
		return 0, err
	}
	queues := hookqueue.Of(m)
	depths, err := queues.Depths(ctx, "*")
	if err != nil {
		return 0, err
	}
	if !seen.Exists && unread[source] == 0 && report.Source == "" && !slices.Contains(depths.Senders, source) {
		return 0, ErrNoOutbox
	}
	if confirm != nil {
		if err := confirm(unread[source]); err != nil {
			return 0, err
		}
		return ForgetOutbox(ctx, m, source, nil) // check again: a relay may have started in the meantime
	}
	if err := queues.ForgetSender(ctx, source); err != nil {
		return 0, err
	}
	if err := reports.MarkRetired(ctx, report); err != nil {
		return 0, err
	}
	if err := marks.In(engine.Of(m).Registry.Checkpoints.Bucket, m.Now).Review(ctx, source, m.Now()); err != nil {
		return 0, err
	}
	if err := stream.Purge(ctx, jetstream.WithPurgeSubject(m.Names.OutcomeSubject(source))); err != nil {
		return 0, fmt.Errorf("mesh: purge the outcomes of %s: %w", source, err)
	}
	if err := stream.DeleteConsumer(ctx, durable); err != nil && !errors.Is(err, jetstream.ErrConsumerNotFound) {
		return 0, fmt.Errorf("mesh: delete durable %s: %w", durable, err)
	}
	return unread[source], reports.ForgetReport(ctx, source)
}

// OtherOutboxes returns the sorted names of the outboxes whose relays the mesh knows, except those that isOwn accepts.
func OtherOutboxes(ctx context.Context, m *mesh.Mesh, isOwn func(source string) bool) (others []string, err error) {
	readers, err := engine.Of(m).Registry.OutcomeReaders(ctx)
	if err != nil {
		return nil, err
	}
	databases := map[string]string{}
	for _, r := range readers {
		databases[r.Source] = ""
	}
	reports, _ := subscribers.Open(m.JetStream(), m.Names).Reports(ctx) // they only name outboxes without an admin server
	for _, r := range reports {
		databases[r.Source] = r.Database()
	}
	names := outboxname.Lookup(ctx, m.JetStream(), m.Names, databases)
	for _, r := range readers {
		if !isOwn(r.Source) {
			others = append(others, names[r.Source])
		}
	}
	slices.Sort(others)
	return others, nil
}
