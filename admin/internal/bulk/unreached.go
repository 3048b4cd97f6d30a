package bulk

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"jetmesh/admin/client"
	"jetmesh/admin/internal/access"
	"jetmesh/admin/internal/snapshot"
	"jetmesh/internal/diagnose/subview"
	"jetmesh/internal/engine/subscribers"
	"jetmesh/internal/engine/taps"
	"jetmesh/internal/eventstate"
	"jetmesh/internal/operator"
	"jetmesh/internal/operator/published"
	"jetmesh/internal/text/quantity"
	"jetmesh/internal/webhooks/endpoints"
	"jetmesh/outbox"
	"jetmesh/webhook"
)

// unreached collects what a bulk action on events does not stop, although its user may think so.
type unreached struct {
	snap  snapshot.Snapshot
	query operator.Query // zero unless a filter selects waiting events

	registered []published.Subscriber
	uncopied   published.Uncopied
	notes      []string
	sample     skipSample
	postponed  int // the selected events that their handler has postponed

	consumers map[string]bool // of the events that the request means
	running   map[string]bool // by event id: whether the request has selected that running event
}

func selectsWaiting(f *client.EventFilter) bool {
	return f != nil && (slices.Contains(f.State, eventstate.Waiting) || slices.Contains(f.Status, outbox.StatusPending))
}

func (s *Handlers) log() published.Log { return published.Log{DB: s.DB, Schema: s.Schema} }

// readSubscribers asks NATS, because the snapshot may lack a new subscriber.
func (s *Handlers) readSubscribers(ctx context.Context) ([]subscribers.Subscriber, error) {
	all, err := subscribers.Open(s.Mesh.JetStream(), s.Mesh.Names).All(ctx)
	_, err = subscribers.SplitUnreadable(err)
	return all, err
}

// findUnreached must run before the selection. f may be nil.
func (s *Handlers) findUnreached(ctx context.Context, kind client.JobKind, f *client.EventFilter) (u *unreached, err error) {
	u = &unreached{consumers: map[string]bool{}, running: map[string]bool{}}
	if kind == client.ReplayEvents {
		return u, nil
	}
	u.snap = s.Snapshots.Recent(ctx)
	for _, id := range subview.RunningIDs(u.snap.Runs) {
		u.running[id] = false
	}
	if !selectsWaiting(f) {
		return u, nil
	}
	if u.query, err = s.eventQuery(ctx, f); err != nil {
		return nil, err
	}
	all, err := s.readSubscribers(ctx)
	if err != nil {
		return nil, err
	}
	u.registered = snapshot.ActiveTopics(all)
	if u.uncopied, err = s.log().CountUncopied(ctx, u.query, u.registered); err != nil {
		return nil, err
	}
	for consumer := range u.uncopied.ByConsumer {
		u.consumers[consumer] = true
	}
	return u, s.noteScheduled(ctx, u)
}

// note takes a selected event.
func (u *unreached) note(c operator.Selected) {
	u.consumers[c.Consumer] = true
	u.sample.add(c)
	if _, runs := u.running[c.ID]; runs {
		u.running[c.ID] = true
	}
}

// publishedTypes returns the query's types to which some consumers subscribe.
func (u *unreached) publishedTypes(ofConsumer func(string) bool) (types []string) {
	for _, s := range u.registered {
		if ofConsumer(s.Consumer) && (len(u.query.Types) == 0 || slices.Contains(u.query.Types, s.Type)) {
			types = append(types, s.Type)
		}
	}
	slices.Sort(types)
	return slices.Compact(types)
}

func (s *Handlers) noteScheduled(ctx context.Context, u *unreached) error {
	const how = "Cancel them in the console's tab Scheduled, or list them with `jetmesh events ls --status scheduled --export csv` and %s, " +
		"and pass that to `jetmesh scheduled cancel -`."
	q := u.query
	q.Statuses, q.States, q.Running = nil, []string{eventstate.Scheduled}, nil
	n, err := s.countScheduled(ctx, q, func(string) bool { return true })
	if n > 0 {
		u.notes = append(u.notes, "This leaves "+quantity.Of(n, "matching event")+" scheduled. "+fmt.Sprintf(how, "the same filters"))
	}
	if err != nil || len(q.Consumers) == 0 {
		return err
	}
	// A scheduled publish has no subscriber yet.
	types := u.publishedTypes(func(consumer string) bool { return slices.Contains(q.Consumers, consumer) })
	q.Consumers = nil
	publishes := 0
	for q.Types = range slices.Chunk(types, maxFilterValues) {
		n, err := s.countScheduled(ctx, q, func(consumer string) bool { return consumer == "" })
		if err != nil {
			return err
		}
		publishes += n
	}
	if publishes > 0 {
		u.notes = append(u.notes, "This leaves "+quantity.Of(publishes, "matching event")+" scheduled for publication to all subscribers. "+
			fmt.Sprintf(how, "a filter on their type in place of the subscriber"))
	}
	return nil
}

// maxFilterValues is the most values that a list of an [operator.Query] may have.
const maxFilterValues = 100

func (s *Handlers) countScheduled(ctx context.Context, q operator.Query, ofConsumer func(string) bool) (n int, err error) {
	counts, err := operator.Schema(s.Schema).CountStates(ctx, s.DB, q)
	for _, c := range counts.Counts {
		if ofConsumer(c.Consumer) {
			n += c.Events
		}
	}
	return n, err
}

// addTo returns a preview or a job with all that was found. Call it after the selection.
func (u *unreached) addTo(ctx context.Context, body any) any {
	n, warning := describeUncopied(u.uncopied)
	if warning != "" {
		warning += " With --status waiting and without --dry-run, a command has them copied first, as the console does. In the API, use requestCopies."
	}
	notes := slices.Concat(u.notePostponed(), u.notes, u.noteClock(), u.noteRunning(), u.noteTaps(ctx))
	switch b := body.(type) {
	case client.BatchPreview:
		b.WithoutCopy, b.Warning, b.Notes = n, warning, notes
		b.Planned = u.postponed
		return b
	case client.Job:
		b.WithoutCopy, b.Warning, b.Notes = n, warning, notes
		return b
	}
	return body
}

// describeUncopied returns no sentence if every event has its copy.
func describeUncopied(u published.Uncopied) (events int, sentence string) {
	for _, n := range u.ByConsumer {
		events += n
	}
	switch {
	case len(u.Capped) > 0 && events == 0:
		sentence = "This may leave out published events"
	case len(u.Capped) > 0:
		sentence = "This leaves out at least " + quantity.Of(events, "published event")
	case events > 0:
		sentence = "This leaves out " + quantity.Of(events, "published event")
	default:
		return 0, ""
	}
	return events, sentence + " that the relay has not copied for the subscriber yet."
}

func (u *unreached) noteClock() []string {
	if u.query.CreatedFrom.IsZero() && u.query.CreatedTo.IsZero() || len(u.publishedTypes(func(c string) bool { return u.consumers[c] })) == 0 {
		return nil
	}
	return []string{"createdFrom and createdTo compare with the time of a subscriber's copy, which may be long after the publication. Use writtenFrom and writtenTo."}
}

func (u *unreached) noteRunning() []string {
	n := 0
	for _, selected := range u.running {
		if selected {
			n++
		}
	}
	if n == 0 {
		return nil
	}
	return []string{"This does not stop the handlers that are running on " + quantity.Of(n, "event") +
		". Each keeps its slot until it returns, and in an ordered subscriber also its aggregate. If one hangs, restart its process."}
}

// noteTaps names the taps and endpoints that get the waiting events by themselves.
func (u *unreached) noteTaps(ctx context.Context) (notes []string) {
	if len(u.query.States)+len(u.query.Statuses) == 0 {
		return nil
	}
	actor := access.ActorOf(ctx)
	selected := func(consumer string) bool { return u.consumers[consumer] }
	types := u.publishedTypes(selected)
	var names []string
	for i := range u.snap.Endpoints {
		e := &u.snap.Endpoints[i]
		takes := func(eventType string) bool { return webhook.MatchesType(e.EventTypes, eventType) }
		byTopic := slices.Contains(e.Consumers, endpoints.TopicsConsumer) && slices.ContainsFunc(types, takes)
		byConsumer := slices.ContainsFunc(e.Consumers, func(consumer string) bool { return selected(consumer) && consumer != e.Owner })
		switch {
		case !byTopic && !byConsumer:
		case actor.May(access.ViewEndpoints):
			names = append(names, "the endpoint "+cmp.Or(e.Name, e.Id))
		default:
			names = append(names, "webhook endpoints")
		}
	}
	owners := u.snap.Owners()
	for consumer, tap := range u.snap.Taps {
		name := cmp.Or(owners[consumer], consumer)
		switch {
		case len(tap.Types) == 0 || consumer == taps.RouterConsumer(tap.Source):
		case slices.Contains(u.query.Consumers, name) && !selected(name) && actor.May(access.ViewSubscriptions):
			notes = append(notes, name+" is a tap. To select its copies, name the subscriber "+consumer+".")
		case !selected(tap.Source) || selected(consumer):
		case actor.May(access.ViewSubscriptions):
			names = append(names, "the tap "+name)
		default:
			names = append(names, "taps")
		}
	}
	slices.Sort(notes)
	if len(names) > 0 {
		notes = append(notes, "Taps and webhook endpoints get their own copies, so these events may still reach "+listSome(names)+".")
	}
	return notes
}

// maxListedNames bounds the names in one sentence.
const maxListedNames = 10

// listSome sorts names, and lists the first distinct ones.
func listSome(names []string) string {
	slices.Sort(names)
	names = slices.Compact(names)
	if len(names) > maxListedNames {
		return fmt.Sprintf("%s and %d more", strings.Join(names[:maxListedNames], ", "), len(names)-maxListedNames)
	}
	last := len(names) - 1
	if last == 0 {
		return names[0]
	}
	return strings.Join(names[:last], ", ") + " and " + names[last]
}
