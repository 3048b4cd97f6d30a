package recovery

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"jetmesh/internal/engine"
	"jetmesh/internal/engine/marks"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/engine/outboxname"
	"jetmesh/internal/engine/registry"
	"jetmesh/internal/engine/subscribers"
	"jetmesh/internal/identity"
	"jetmesh/internal/natsx/natsconn"
	"jetmesh/internal/operator"
	"jetmesh/internal/pg/readcommitted"
	"jetmesh/outbox"
)

// Options are the operator's choices.
type Options struct {
	// Since is the time to which the database went back. It is needed only if NATS has no mark that tells.
	Since time.Time
}

// A survey is what the mesh knows about one database.
type survey struct {
	op     operator.Operator
	store  marks.Store
	keeper marks.Keeper

	mark          marks.Inspection
	found         []*marks.Loss // not stored yet
	runs          []marks.Run
	overtaking    map[string]bool   // by the reader's key: its inbox has notes from after its loss
	rewinds       map[string]rewind // by source id
	unreviewed    bool              // the database's own outbox has an alarm
	warnings      []string
	subscriptions map[string]*meshtype.SubscriptionState
	outboxes      map[string]knownOutbox // by source id
}

// A knownOutbox has had a relay on the mesh.
type knownOutbox struct {
	name     string
	recorded identity.Recorded
	active   bool
}

// database implements [marks.Database].
type database struct {
	readcommitted.DB
	schema outbox.Schema
}

func databaseOf(op operator.Operator) database {
	db := database{readcommitted.DB{Pool: op.DB}, outbox.Schema(op.Schema)}
	if db.schema == "" {
		db.schema = outbox.DefaultSchema
	}
	return db
}

func (db database) QueryRow(ctx context.Context, statement string, args []any, dest ...any) error {
	return db.DB.QueryRow(ctx, db.schema.SQL(statement), args...).Scan(dest...)
}

func newSurvey(op operator.Operator) *survey {
	store := marks.In(engine.Of(op.Mesh).Registry.Checkpoints.Bucket, op.Mesh.Now)
	return &survey{op: op, store: store, keeper: marks.Keeper{Store: store, DB: databaseOf(op)}}
}

// Inspect reports what the operator's database has lost, and how far its repair has come. It changes nothing.
func Inspect(ctx context.Context, op operator.Operator, opts Options) (Report, error) {
	s := newSurvey(op)
	if err := s.read(ctx, opts); err != nil {
		return Report{}, err
	}
	all, err := s.store.Losses(ctx)
	if err != nil {
		return Report{}, err
	}
	all.Follow(s.mark.Predecessor, s.mark.Database)
	if err := s.readInbox(ctx, all.Clone(), opts); err != nil {
		return Report{}, err
	}
	s.addFound(ctx, &all)
	report := s.report(&all)
	if report.Needed() {
		report.Refusal = s.checkRoom(ctx, all)
	}
	return report, nil
}

// Start approves the repair, which the relays then carry out. It is safe to repeat.
func Start(ctx context.Context, op operator.Operator, opts Options) (Report, error) {
	before, err := Inspect(ctx, op, opts)
	if err := cmp.Or(err, before.Refusal); err != nil || len(before.Subscribers) == 0 {
		return before, err
	}
	s := newSurvey(op)
	if _, err := s.keeper.Sync(ctx, nil); err != nil {
		return Report{}, err
	}
	if err := s.read(ctx, opts); err != nil {
		return Report{}, err
	}
	all, err := s.store.Losses(ctx)
	if err != nil {
		return Report{}, err
	}
	if err := s.readInbox(ctx, all.Clone(), opts); err != nil {
		return Report{}, err
	}
	if err := s.copyRenamedNotes(ctx, &all); err != nil {
		return Report{}, err
	}
	if before.any(func(s Subscriber) bool { return s.State == Lost }) {
		if err := noteRestore(ctx, op); err != nil {
			return Report{}, err
		}
	}
	all, err = s.store.Change(ctx, func(all *marks.Losses) {
		s.addFound(ctx, all)
		s.approve(all)
	})
	if err != nil {
		return Report{}, err
	}
	return s.report(&all), s.keeper.EndDoubt(ctx, s.mark.Doubt)
}

func (s *survey) approve(all *marks.Losses) {
	now := s.op.Mesh.Now().UTC()
	for _, l := range s.own(all) {
		for _, source := range s.toAsk(l) {
			l.Parts[source].Asked = true
			l.Returned = true
			l.ApprovedAt = cmp.Or(l.ApprovedAt, now)
		}
		if !l.ApprovedAt.IsZero() { // a doubt that no relay can check would keep the loss open
			maps.DeleteFunc(l.Parts, func(source string, p *marks.Part) bool {
				_, known := s.outboxes[source]
				return !p.Proven && !p.Asked && !known
			})
		}
	}
	all.Settle(now)
}

// checkRoom returns an error if the losses would be too large once they are approved.
func (s *survey) checkRoom(ctx context.Context, all marks.Losses) error {
	all = all.Clone()
	s.approve(&all)
	return s.store.MakeRoom(ctx, &all)
}

// Accept ends the database's losses without a repair, or without the rest of one.
func Accept(ctx context.Context, op operator.Operator) error {
	s := newSurvey(op)
	if err := s.read(ctx, Options{}); err != nil {
		return err
	}
	if err := s.keeper.Accept(ctx); err != nil {
		return err
	}
	return s.storeRewind(ctx, rewind{Period: s.rewinds[s.source()].Period, Accepted: true})
}

func (s *survey) read(ctx context.Context, opts Options) (err error) {
	if _, err := s.op.Mesh.Events(ctx); err != nil { // sets the mesh's clock
		return err
	}
	if s.mark, err = s.keeper.Inspect(ctx); err != nil {
		return err
	}
	subs, err := engine.Of(s.op.Mesh).Registry.Subscriptions(ctx)
	if err != nil {
		return err
	}
	s.subscriptions = map[string]*meshtype.SubscriptionState{}
	for i := range subs {
		if subs[i].Exists() {
			s.subscriptions[subs[i].Name] = &subs[i]
		}
	}
	if err := s.readOutboxes(ctx); err != nil {
		return err
	}
	if s.runs, err = s.keeper.Runs(ctx); err != nil {
		return err
	}
	if err := s.readRewinds(ctx); err != nil {
		return err
	}
	var given []*marks.Loss
	if !opts.Since.IsZero() {
		given, err = s.lossesSince(ctx, opts.Since.UTC())
	}
	s.found = slices.Concat(s.mark.Losses, given)
	return err
}

func (s *survey) readOutboxes(ctx context.Context) error {
	m := s.op.Mesh
	infos, unanswered, err := natsconn.Of(m.JetStream()).Durables(ctx, m.Names.OutcomesStream())
	if err != nil {
		return err
	}
	if len(unanswered) > 0 {
		return &meshtype.UnansweredError{Durables: unanswered}
	}
	databases := map[string]string{}
	s.outboxes = map[string]knownOutbox{}
	for _, info := range infos {
		source, ok := strings.CutPrefix(info.Config.Durable, m.Names.OutcomesDurable(""))
		if ok && (!registry.HasSuccessor(info) || slices.Contains(s.mark.Sources, source)) {
			databases[source] = ""
			s.outboxes[source] = knownOutbox{
				recorded: operator.RecordedOutbox(info.Config.Metadata),
				active:   info.NumWaiting+info.NumAckPending > 0,
			}
		}
	}
	reports, _ := subscribers.Open(m.JetStream(), m.Names).Reports(ctx) // they only name outboxes without an admin server
	for _, r := range reports {
		databases[r.Source] = r.Database()
	}
	for source, name := range outboxname.Lookup(ctx, m.JetStream(), m.Names, databases) {
		if o, known := s.outboxes[source]; known {
			o.name = name
			s.outboxes[source] = o
		}
	}
	return nil
}

// lossesSince returns a loss for each reader that NATS or the inbox knows, with a part for every outbox.
func (s *survey) lossesSince(ctx context.Context, since time.Time) (losses []*marks.Loss, err error) {
	const query = `
		select coalesce(json_agg(r), '[]') from (
			select subscription, consumer, json_object_agg(event_type, true) as types
			from (select distinct subscription, consumer, event_type from {{schema}}.inbox) i group by 1, 2 order by 1, 2) r`
	var noted []marks.Work
	if err := s.keeper.DB.QueryRow(ctx, query, nil, &noted); err != nil {
		return nil, fmt.Errorf("read the inbox: %w", err)
	}
	now := s.op.Mesh.Now().UTC()
	all, err := engine.Of(s.op.Mesh).Registry.Taps(ctx)
	if err != nil {
		return nil, err
	}
	for i, r := range noted { // a tap's notes name its source
		for _, own := range all.Of(r.Consumer) {
			if tap := (marks.Reader{Subscription: r.Subscription, Consumer: own, NotedFor: r.Consumer, Types: r.Types}); s.subscriptionOf(&tap) != nil {
				noted[i].Reader = tap
			}
		}
	}
	for _, r := range slices.Concat(s.mark.Readers, noted) {
		sub := s.subscriptionOf(&r.Reader)
		if sub == nil {
			continue
		}
		l := &marks.Loss{
			Reader: r.Reader, Period: marks.Period{Since: since, Until: now, NoticedAt: now},
			Database: s.mark.Database, OwnSources: s.mark.Sources, Parts: map[string]*marks.Part{}, Returned: true, Keyless: r.Keyless,
		}
		s.addAllOutboxes(l, true)
		resumed := sub.Durable != nil && sub.Durable.AckedAt.After(since) // a restored NATS has forgotten the earlier acks' times
		for source, p := range l.Parts {
			_, worked := r.First[source]
			p.Overtaken = resumed && worked
		}
		if len(l.Parts) > 0 && !slices.ContainsFunc(losses, func(other *marks.Loss) bool { return other.Key() == r.Key() }) {
			losses = append(losses, l)
		}
	}
	return losses, nil
}

// addAllOutboxes adds the outboxes that a loss lacks. NATS's record can miss a reader's first events from an outbox.
func (s *survey) addAllOutboxes(l *marks.Loss, proven bool) {
	for source := range s.outboxes {
		if l.Parts[source] == nil && (l.Tap || !slices.Contains(s.mark.Sources, source)) {
			l.Parts[source] = &marks.Part{Proven: proven}
		}
	}
}

// addFound adds what the survey has found. A repair asks every outbox if there is room for their reports.
func (s *survey) addFound(ctx context.Context, all *marks.Losses) {
	all.Add(s.found)
	for _, l := range s.unapproved(all) {
		if l.Unmarked {
			s.addAllOutboxes(l, true)
		}
	}
	all.Settle(s.op.Mesh.Now())
	wider := all.Clone()
	for _, l := range s.unapproved(&wider) {
		s.addAllOutboxes(l, false)
	}
	wider.Settle(s.op.Mesh.Now())
	if s.checkRoom(ctx, wider) == nil {
		*all = wider
	} else if s.checkRoom(ctx, *all) == nil {
		s.warn("NATS's max_payload has no room for a report from every outbox. So the repair asks only those that are known to have sent a subscriber events. " +
			"It can miss the first events from another outbox, if the process that handled them was killed.")
	}
	for _, l := range s.unapproved(all) {
		for _, p := range l.Parts {
			p.Overtaken = p.Overtaken || p.Proven && p.Missing() && s.overtaking[l.Key()]
		}
	}
}

func (s *survey) warn(sentence string) {
	if !slices.Contains(s.warnings, sentence) {
		s.warnings = append(s.warnings, sentence)
	}
}

func (s *survey) unapproved(all *marks.Losses) []*marks.Loss {
	return slices.DeleteFunc(s.own(all), func(l *marks.Loss) bool { return !l.ApprovedAt.IsZero() })
}

// own returns the database's losses that are not accepted.
func (s *survey) own(all *marks.Losses) []*marks.Loss {
	return slices.DeleteFunc(slices.Clone(all.List), func(l *marks.Loss) bool { return l.Database != s.mark.Database || l.Accepted })
}

// subscriptionOf returns nil if the reader's subscription was removed or renamed, or has lost the consumer.
func (s *survey) subscriptionOf(r *marks.Reader) *meshtype.SubscriptionState {
	if sub := s.subscriptions[r.Subscription]; sub != nil && slices.Contains(sub.Consumers, r.Consumer) {
		return sub
	}
	return nil
}

// toAsk returns the source ids whose relays can do their part, and have not been asked. A mere doubt waits for no relay.
func (s *survey) toAsk(l *marks.Loss) (sources []string) {
	if l.Tap || s.subscriptionOf(&l.Reader) == nil {
		return nil
	}
	for source, p := range l.Parts {
		if o, known := s.outboxes[source]; known && !p.Asked && !p.Refilled && (p.Proven || l.Counter > 0 || o.active) {
			sources = append(sources, source)
		}
	}
	return sources
}

// copyRenamedNotes repeats the renames that the database has lost. Otherwise the events whose effect survived would
// have a second one.
func (s *survey) copyRenamedNotes(ctx context.Context, all *marks.Losses) error {
	for _, l := range s.own(all) {
		if !l.Missing() || !l.ApprovedAt.IsZero() {
			continue
		}
		for _, former := range l.FormerNames {
			if err := s.op.CopyNotes(ctx, former, l.Subscription, l.NoteConsumer()); err != nil {
				return err
			}
		}
	}
	return nil
}
