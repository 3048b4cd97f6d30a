package operator

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"jetmesh/internal/engine"
	"jetmesh/internal/engine/binding"
	"jetmesh/internal/engine/marks"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/flows/flowstate"
	"jetmesh/internal/identity"
	"jetmesh/internal/outbox/relay"
	"jetmesh/internal/outbox/store"
	"jetmesh/internal/pg/pooler"
	"jetmesh/internal/text/setting"
	"jetmesh/mesh"
)

// MoveOptions name the databases that [Operator.Move] uses. Leave it zero if everything is in the operator's database.
type MoveOptions struct {
	Inbox    Database   // database of the former owner's outbox.Handle handlers
	ToInbox  Database   // database of the new owner's transactional handlers; default Inbox
	NoInbox  bool       // set it if the handlers are not transactional, and so have no inbox; or if From is To, and Inbox is gone
	Outboxes []Database // other outboxes that write events for either subscription
}

// Moved is the result of [Operator.Move].
type Moved struct {
	mesh.Moved
	Notes int64 // inbox notes copied by this call
}

// Move transfers consumers to another owner while the mesh runs, and copies the inbox notes of their outbox.Handle handlers.
// Both subscriptions pause for a few seconds. The new owner receives exactly the events that the former owner has not
// settled, in stream order and with their failure records. Running processes continue with their subscription's new
// consumers, whatever their code declares. The notes under the former name stay until their retention ends.
//
// A subscription with transactional handlers is bound to its database; see [mesh.Subscription].AnyDatabase. If From and To
// are equal, Move binds it to ToInbox, which must be set. Its processes there then take the events, and all others wait.
//
// Move needs the admin role. It checks databases and privileges before it pauses anything. After an error, either
// nothing has changed, or the error says to run the same move again.
func (o Operator) Move(ctx context.Context, mv mesh.Move, opts MoveOptions) (Moved, error) {
	keepsName := mv.From == mv.To && opts.ToInbox != Database{}
	opts.Inbox = opts.Inbox.or(o.database())
	opts.ToInbox = opts.ToInbox.or(opts.Inbox)
	mv.Wait = cmp.Or(mv.Wait, 2*time.Minute)
	s := &moveStore{MoveOptions: opts, op: o, move: mv, sources: map[string]Database{}, current: map[string]bool{}}
	if keepsName {
		done, err := engine.Of(o.Mesh).Registry.MoveDatabase(ctx, mv, s.prepareChoice, s.choose)
		return Moved{done, s.notes}, err
	}
	done, err := engine.Of(o.Mesh).Registry.MoveConsumers(ctx, mv, s)
	return Moved{done, s.notes}, err
}

type moveStore struct {
	MoveOptions
	op      Operator
	move    mesh.Move
	sources map[string]Database // the outboxes, keyed by source id
	current map[string]bool     // sources whose relay has applied all outcomes of the paused handlers
	since   time.Time           // Prepare has copied the inbox rows older than this time
	notes   int64
	target  *binding.Database // ToInbox, unless that is Inbox under a new name
}

func refuseMove(format string, args ...any) error {
	return &mesh.ChangeError{Reason: fmt.Sprintf(format, args...)}
}

func (s *moveStore) Target() string {
	if s.NoInbox {
		return "no inbox"
	}
	at := pooler.Target(s.ToInbox.DB)
	return fmt.Sprintf("%s at %s:%d", s.ToInbox.name(), at.Host, at.Port)
}

// Prepare copies the inbox rows while the subscriptions still run, so that only the newest are copied during the pause.
func (s *moveStore) Prepare(ctx context.Context, from meshtype.Durable, consumers []string) error {
	for _, d := range append([]Database{{}}, s.Outboxes...) {
		d = d.or(s.op.database())
		if err := d.require(ctx, "outbox", "select"); err != nil {
			return err
		}
		if err := s.requireLive(ctx, d); err != nil {
			return err
		}
		ids, err := d.Schema.Sources(ctx, d.db())
		if err != nil {
			return err
		}
		for _, id := range append(ids.Former, ids.Source) {
			s.sources[id] = d
		}
		if from.Ordered {
			if err := s.awaitHandover(ctx, d, consumers); err != nil {
				return err
			}
		}
	}
	if s.NoInbox {
		return nil
	}
	if err := cmp.Or(s.Inbox.require(ctx, "inbox", "select"), s.ToInbox.require(ctx, "inbox", "insert")); err != nil {
		return err
	}
	// The new owner's database may be an unadopted copy, as when a service is split.
	if err := cmp.Or(s.requireLive(ctx, s.Inbox), s.RefuseReplaced(ctx, s.ToInbox)); err != nil {
		return err
	}
	if err := s.refuseLeavingFlows(ctx, consumers); err != nil {
		return err
	}
	if s.ToInbox != s.Inbox {
		var err error
		if s.target, err = s.identify(ctx, s.ToInbox, s.move.To); err != nil {
			return err
		}
	}
	noted, err := s.beginCopy(ctx)
	if err != nil {
		return err
	}
	if !noted && from.Answered > 0 && !s.isMarkedBy(ctx, from.Subscription) {
		return refuseMove("%s has handled events, but %s has no inbox note of it: name its database by %s if its handlers are not transactional",
			from.Subscription, s.Inbox.name(), setting.Name("MoveOptions.Inbox, or set NoInbox", "--inbox-url, or give --no-inbox"))
	}
	return s.copyNotes(ctx, consumers, time.Time{})
}

// beginCopy sets s.since, and reports whether the inbox has notes of the former subscription.
func (s *moveStore) beginCopy(ctx context.Context) (noted bool, err error) {
	// Allow a margin: an inbox row carries its transaction's start time, which is earlier than awaitHandlers can see
	// the transaction.
	const look = `select now() - interval '5 min', exists (select from {{schema}}.inbox where subscription = $1)`
	if err := s.Inbox.db().QueryRow(ctx, s.Inbox.Schema.SQL(look), s.move.From).Scan(&s.since, &noted); err != nil {
		return false, fmt.Errorf("outbox: read the inbox in %s: %w", s.Inbox.name(), err)
	}
	return noted, nil
}

// isMarkedBy reports whether the database's mark shows that the subscription runs there. The mark outlasts the notes of an
// idle subscriber. A mark that cannot be read proves nothing.
func (s *moveStore) isMarkedBy(ctx context.Context, subscription string) bool {
	store := marks.In(s.bucket(), s.op.Mesh.Now)
	keeper := marks.Keeper{Store: store, DB: markedDatabase(s.Inbox)}
	isHome, _ := keeper.IsHomeOf(ctx, subscription)
	return isHome
}

type markedDatabase Database

func (d markedDatabase) QueryRow(ctx context.Context, statement string, args []any, dest ...any) error {
	return Database(d).db().QueryRow(ctx, d.Schema.SQL(statement), args...).Scan(dest...)
}

// requireLive refuses a database that lacks the latest rows and notes, because another one does its work.
func (s *moveStore) requireLive(ctx context.Context, d Database) error {
	err := d.Schema.RefuseCopy(ctx, d.DB)
	if errors.Is(err, ErrCopy) {
		return refuseMove("%s: %s", d.name(), unadoptedReason)
	}
	return cmp.Or(err, s.RefuseReplaced(ctx, d))
}

// RefuseReplaced names the database, since a move has several.
func (s *moveStore) RefuseReplaced(ctx context.Context, d Database) error {
	if err := s.op.in(d).RefuseReplaced(ctx); err != nil {
		return fmt.Errorf("outbox: %s: %w", d.name(), err)
	}
	return nil
}

const selectOpenDefinition = `
select coalesce(min(definition), ''), {{schema}}.home() from {{schema}}.flow where definition = any($1) and state in ('running', 'undoing', 'dead')`

// refuseLeavingFlows keeps a runner with its open flows. In another database or schema it would drop their events.
func (s *moveStore) refuseLeavingFlows(ctx context.Context, consumers []string) error {
	var definitions []string
	for _, consumer := range consumers {
		if definition, ofFlows := strings.CutPrefix(consumer, flowstate.Consumer("")); ofFlows {
			definitions = append(definitions, definition)
		}
	}
	if len(definitions) == 0 || s.Inbox == s.ToInbox {
		return nil
	}
	var open, home string
	switch err := s.Inbox.db().QueryRow(ctx, s.Inbox.Schema.SQL(selectOpenDefinition), definitions).Scan(&open, &home); {
	case err == nil && open == "":
		return nil
	case err != nil:
		return fmt.Errorf("outbox: look for flows in %s: %w", s.Inbox.name(), store.Schema(s.Inbox.Schema).ExplainMissing(err))
	}
	toHome, err := identity.Home(ctx, s.ToInbox.db(), s.ToInbox.Schema)
	if err != nil {
		return fmt.Errorf("outbox: identify %s: %w", s.ToInbox.name(), err)
	}
	if home == toHome && s.Inbox.Schema == s.ToInbox.Schema {
		if differ, err := sourcesDiffer(ctx, s.Inbox, s.ToInbox); !differ { // two URLs of one database
			return err
		}
	}
	return refuseMove("%s has open flows in %s, whose events a runner elsewhere would drop: nothing was changed; "+
		"start no more, and let them finish or resolve them. `jetmesh sagas flows --name %[1]s` lists them", open, s.Inbox.name())
}

// sourcesDiffer tells apart databases that share a home. It reports false if a user may not read table meta.
func sourcesDiffer(ctx context.Context, a, b Database) (bool, error) {
	var sources []string
	for _, d := range []Database{a, b} {
		stored, err := identity.Read(ctx, d.db(), d.Schema)
		if identity.Unreadable(err) {
			return false, nil
		}
		if err != nil {
			return false, err
		}
		sources = append(sources, stored.Source)
	}
	return sources[0] != sources[1], nil
}

func (s *moveStore) Stopped(ctx context.Context, consumers []string) error {
	if s.NoInbox {
		return nil
	}
	if err := s.copyNotes(ctx, consumers, s.since); err != nil {
		return err
	}
	return s.bindNewOwner(ctx)
}

func (s *moveStore) copyNotes(ctx context.Context, consumers []string, since time.Time) error {
	if err := s.Inbox.awaitHandlers(ctx, s.move.Wait); err != nil {
		return err
	}
	all, err := engine.Of(s.op.Mesh).Registry.Taps(ctx)
	if err != nil {
		return err
	}
	for _, consumer := range consumers {
		n, err := s.Inbox.copyNotes(ctx, s.ToInbox, s.move.From, s.move.To, cmp.Or(all[consumer].Source, consumer), since)
		s.notes += n
		if err != nil {
			return err
		}
	}
	return nil
}

// unsettledMessages selects the messages that must still be handled. That is so if the row waits for this message, not
// for a later one or for a republish. A message with a higher generation than its row is a refill, whose success no row
// shows, so it is included.
const unsettledMessages = `
select array(
	select u.stream_seq from unnest($1::uuid[], $2::int[], $3::bigint[]) as u (id, generation, stream_seq) join {{schema}}.outbox o on o.id = u.id
	where u.generation > o.generation or u.generation = o.generation
		and (o.status in ('pending', 'dispatching') or o.status = 'failed' and o.next_retry_at is not null)
		and u.stream_seq >= coalesce(o.stream_seq, 0) + (o.tracked_status is not distinct from 'redeliver')::int)`

func (s *moveStore) Unsettled(ctx context.Context, messages []meshtype.Delivered) (open []uint64, err error) {
	bySource := map[string][]meshtype.Delivered{}
	for _, m := range messages {
		if m.Source == "" || store.CheckUUID("id", m.EventID) != nil {
			open = append(open, m.StreamSeq) // the message has no row, so assume that it is unsettled
			continue
		}
		bySource[m.Source] = append(bySource[m.Source], m)
	}
	for source, list := range bySource {
		d, known := s.sources[source]
		if !known {
			return nil, refuseMove("event %s may be unsettled, and comes from another outbox (%s): nothing was changed; name that database by %s",
				list[0].EventID, source, setting.Name("MoveOptions.Outboxes", "--outbox-url"))
		}
		if err := s.awaitOutcomes(ctx, source, d); err != nil {
			return nil, err
		}
		var ids []string
		var generations []int
		var seqs, found []uint64
		for _, m := range list {
			ids = append(ids, m.EventID)
			generations = append(generations, m.Generation)
			seqs = append(seqs, m.StreamSeq)
		}
		if err := d.db().QueryRow(ctx, d.Schema.SQL(unsettledMessages), ids, generations, seqs).Scan(&found); err != nil {
			return nil, fmt.Errorf("outbox: look for unsettled events in %s: %w", d.name(), err)
		}
		open = append(open, found...)
	}
	return open, nil
}

// awaitOutcomes waits until an outbox's relay has applied the outcomes that are stored now.
func (s *moveStore) awaitOutcomes(ctx context.Context, source string, d Database) error {
	if s.current[source] {
		return nil
	}
	waiting, cancel := context.WithTimeout(ctx, s.move.Wait)
	defer cancel()
	switch err := relay.AwaitOutcomes(waiting, s.op.Mesh, source); {
	case err == nil:
		s.current[source] = true
		return nil
	case waiting.Err() != nil && ctx.Err() == nil:
		return refuseMove("the rows in %s lack outcomes: nothing was changed; start its relay, then try again", d.name())
	default:
		return fmt.Errorf("outbox: %w", err)
	}
}

const selectHandoverPending = `
select exists (select from {{schema}}.meta where unowned_from ?| $1::text[]) or exists (
	select from {{schema}}.outbox o where o.tracked_status in ('pending', 'dispatching', 'failed', 'republish', 'redeliver') and o.consumer = any($1)
		and o.unowned is false and (o.status <> 'failed' or o.next_retry_at is not null))`

// awaitHandover waits until an ordered owner has settled the events that were handed over to it. They are published as
// replays, which a move puts behind the newer events.
func (s *moveStore) awaitHandover(ctx context.Context, d Database, consumers []string) error {
	for began := time.Now(); ; {
		var open bool
		looked := time.Now()
		switch err := d.db().QueryRow(ctx, d.Schema.SQL(selectHandoverPending), consumers).Scan(&open); {
		case err == nil && !open:
			return nil
		case err != nil:
			return fmt.Errorf("outbox: look for unowned events in %s: %w", d.name(), store.Schema(d.Schema).ExplainMissing(err))
		case time.Since(began) > s.move.Wait:
			return refuseMove("ordered subscription %s has not finished the events written to %s before it owned their consumer: nothing was changed; "+
				"let it catch up, or skip those events, then try again", s.move.From, d.name())
		}
		if err := store.Throttle(ctx, max(time.Since(looked), 100*time.Millisecond)); err != nil {
			return err
		}
	}
}
