package erase

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgerrcode"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"jetmesh/admin/client"
	"jetmesh/admin/internal/audit"
	"jetmesh/admin/internal/bucket"
	"jetmesh/internal/engine"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/engine/outboxname"
	"jetmesh/internal/engine/subscribers"
	"jetmesh/internal/flows/flowstate"
	"jetmesh/internal/operator"
	"jetmesh/internal/pg/anydriver"
	"jetmesh/internal/pg/readcommitted"
	"jetmesh/internal/tenant"
	"jetmesh/internal/webhooks/endpoints"
	"jetmesh/internal/webhooks/hookstream"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/saga/command"
)

// A Request holds the settings of an erasure. It has the same fields as admin.Eraser, which documents them.
type Request struct {
	DB     *pgxpool.Pool
	Mesh   *mesh.Mesh
	Schema outbox.Schema

	Tenant         string
	By, Reason     string
	SkipUnfinished bool
	DryRun         bool
}

// ErrUnfinished means that an erasure was refused because handlers still need some of the aggregate's events or
// commands. Nothing was changed.
var ErrUnfinished = errors.New("admin: the aggregate has events or commands that are not handled yet")

var errOfOriginal = fmt.Errorf("%w, and this database is a copy, so its original would skip them too: "+
	"run `jetmesh outbox adopt` if it replaces the original, or `jetmesh outbox detach` if it is a clone", ErrUnfinished)

// A Report has the same fields as admin.Erasure, which documents them.
type Report struct {
	Places        []placeReport
	Unfinished    []string
	WaitingFor    []string
	OtherOutboxes []string
	NotReached    []string
	Warnings      []string
}

// A placeReport counts the entries of a table, stream or bucket that had content to erase.
type placeReport struct {
	Name  string
	Count int
	Error string // set if this table, stream or bucket was not erased completely
}

var unerasableData = []string{
	"data that webhook receivers have stored",
	"backups, WAL archives, and disk blocks that Postgres and NATS have not reused yet",
	"the tables of retired outboxes and of replaced databases: drop them, or run `jetmesh erase` there",
	"the NATS stores that embedded.Run has set aside in its folder: delete nats.outdated-*",
	"logs, traces, notifications and alerts that were sent, and reasons in the audit log and in bulk jobs",
	"error texts of outcomes that wait for a stopped relay; it discards them when it runs",
	"requests, results and errors of sagas, and events of other aggregates",
	"the webhook log of events whose rows were purged; it expires within 30 days",
}

// An erasure holds the state of one call to Erase.
type erasure struct {
	Request
	aggregateType, aggregateID string

	outbox    bucket.OutboxID
	listed    map[string]bool // the source ids of the mesh's outboxes
	durables  []meshtype.Durable
	endpoints map[string]*endpoints.Endpoint // by subscription
	// These maps are sets. ids has the aggregate's events and commands. recipients describes the subscriptions and
	// executors that may have kept their data, and waitingFor whatever keeps them unfinished.
	ids, unfinished, waitingFor, otherOutboxes, recipients map[string]bool
	// tenants have the aggregate, and "" stands for none. ofOtherTenants has the ids that the erasure spares for them.
	tenants, ofOtherTenants map[string]bool
	// The ids of the aggregate's events in NATS, from spared sources and from the others.
	sparedIDs, sentIDs map[string]bool
	// rowIDs has the rows that the searches of tables have seen. NATS is searched later, so ids may have newer ones.
	rowIDs map[string]bool

	cutoff      *Cutoff         // nil if all unfinished work may be skipped
	storedLater map[string]bool // see noteStored

	hasPublished bool // the aggregate has published events, erased or not
}

// A finder searches one table, stream or bucket, and returns a step for each entry that has content. Calling a step
// erases the entry.
type finder func(context.Context) (steps []func() error, err error)

// Erase erases an aggregate. After an error, the report says which places are incomplete, and it is safe to call Erase
// again.
func (e Request) Erase(ctx context.Context, aggregateType, aggregateID string) (Report, error) {
	return e.EraseUpTo(ctx, aggregateType, aggregateID, nil)
}

// EraseUpTo is like Erase, but returns [ErrNewerWork] rather than skip work that came after a cutoff.
func (e Request) EraseUpTo(ctx context.Context, aggregateType, aggregateID string, cutoff *Cutoff) (report Report, err error) {
	e.Schema = cmp.Or(e.Schema, outbox.DefaultSchema)
	if e.DB == nil || e.Mesh == nil {
		return report, errors.New("admin: an Eraser needs DB and Mesh")
	}
	probe := mesh.Event{Consumer: "c", Type: "t", AggregateType: aggregateType, AggregateID: aggregateID, Payload: []byte("0"),
		Headers: map[string]string{tenant.Header: e.Tenant}}
	if err := errors.Join(e.Schema.Check(), probe.Validate()); err != nil {
		return report, err
	}
	x := &erasure{Request: e, aggregateType: aggregateType, aggregateID: aggregateID, cutoff: cutoff, storedLater: map[string]bool{},
		ids: map[string]bool{}, unfinished: map[string]bool{}, otherOutboxes: map[string]bool{}, recipients: map[string]bool{}, tenants: map[string]bool{},
		ofOtherTenants: map[string]bool{}, waitingFor: map[string]bool{}, sparedIDs: map[string]bool{}, sentIDs: map[string]bool{}, rowIDs: map[string]bool{}}
	own := bucket.NewOwnOutbox(e.DB, e.Schema)
	if x.outbox, err = own.Read(ctx); err != nil {
		return report, err
	}
	if err := x.operator().RefuseReplaced(ctx); err != nil {
		return report, err
	}
	if x.listed, err = x.listedSources(ctx); err != nil {
		return report, err
	}
	if err := x.refuseOtherMesh(ctx); err != nil {
		return report, err
	}
	if x.durables, err = engine.Of(e.Mesh).Registry.Durables(ctx); err != nil {
		return report, err
	}
	if x.endpoints, err = x.readEndpoints(ctx); err != nil {
		return report, err
	}
	// Published events are erased first, because the relay copies them into the other tables and streams. So are
	// flows and recurring events, because they write more.
	sources := []place{{"recurring events", x.recurring}, {"scheduled publishes", x.scheduledPublishes}, {"published events", x.published}, {"flows", x.flows}}
	byAggregate, byID := x.places()
	places := slices.Concat(sources, byAggregate, byID)
	found, allSteps, err := search(ctx, places)
	if err != nil {
		return Report{}, err
	}
	inLog, logSteps, others, steps := found[:len(sources)], allSteps[:len(sources)], found[len(sources):], allSteps[len(sources):]
	report.Places = slices.Concat(others, inLog)
	sorted := func(set map[string]bool) []string { return append([]string{}, slices.Sorted(maps.Keys(set))...) }
	report.Unfinished = sorted(x.unfinished)
	report.WaitingFor = slices.Sorted(maps.Keys(x.waitingFor))
	report.OtherOutboxes = sorted(x.otherOutboxes)
	report.NotReached = append(sorted(x.recipients), unerasableData...)
	report.Warnings, err = x.checkTenants()
	if err == nil && report.Warnings == nil {
		report.Warnings, err = x.warnIfUnknown(ctx)
	}
	if err != nil {
		return Report{}, err
	}
	switch {
	case e.DryRun:
		return report, nil
	case len(x.unfinished) > 0 && !e.SkipUnfinished:
		return report, ErrUnfinished
	case x.wouldSkipForOriginal():
		return report, errOfOriginal
	}
	if err := x.refuseNewerWork(ctx); err != nil {
		return report, err
	}
	log, entry := audit.NewLog(e.Mesh), client.AuditEntry{At: time.Now().UTC(), Actor: e.By, Action: "eraseAggregate",
		Target: aggregateType + "/" + aggregateID, Reason: e.Reason, RequestId: uuid.NewString(), Outcome: audit.OutcomeBegun,
		Outbox: outboxname.Lookup(ctx, e.Mesh.JetStream(), e.Mesh.Names, map[string]string{x.outbox.Current(): own.Name})[x.outbox.Current()]}
	if e.Tenant != "" {
		entry.Target += " of tenant " + e.Tenant
	}
	if err := log.Write(ctx, entry); err != nil {
		return Report{}, fmt.Errorf("admin: nothing was erased: %w", err)
	}
	entry.Outcome = audit.OutcomeOK
	if err = erasePlaces(inLog, logSteps, 0, x.stopRecurring(ctx, places, found, allSteps)); err == nil {
		err = x.searchAgainIfCopied(ctx, others, steps)
	}
	// Places that are searched by id come next. Once a scheduled event or a message is deleted, a second run could no
	// longer find its id.
	if err = erasePlaces(others, steps, len(byAggregate), err); err == nil {
		err = x.eraseLateCopies(ctx, others)
	}
	if err == nil {
		err = x.eraseDerived(ctx)
	}
	report.Places = slices.Concat(others, inLog)
	if err != nil {
		entry.Outcome = audit.OutcomeFailed
	}
	return report, cmp.Or(err, log.Write(ctx, entry))
}

// A place is a table, stream or bucket that may hold the aggregate's data.
type place struct {
	name string
	find finder
}

// places lists the tables, streams and buckets to erase, except those of published events. Each comes before the ones
// that hold copies of its data.
func (x *erasure) places() (byAggregate, byID []place) {
	n := x.Mesh.Names
	byAggregate = []place{
		{"scheduled events", x.scheduled}, {"events and their delivery logs", x.rows}, {"commands", x.commands}, {"failure records", x.records},
		{"events stream", x.messages(n.EventsStream())}, {"webhook queues", x.messages(hookstream.Of(n).Queues())}, {"dead letters", x.messages(n.DeadStream())},
	}
	byID = []place{
		{"webhook log", x.logEntries(n.AttemptsStream())}, {"webhook failure log", x.logEntries(hookstream.Of(n).Failures())},
		{"notifications", x.sentNotifications}, {"stored API answers", x.storedResponses}, {"waiting notifications and alerts", x.pendingNotifications},
	}
	return byAggregate, byID
}

// search finds the aggregate's data in each table, stream or bucket, and returns a report and the erasing steps for
// each.
func search(ctx context.Context, places []place) (reports []placeReport, steps [][]func() error, err error) {
	for _, place := range places {
		found, err := place.find(ctx)
		if anydriver.SQLState(err) == pgerrcode.UndefinedTable {
			err = fmt.Errorf("the schema lacks migrations: run `jetmesh migrate up`: %w", err)
		}
		if err != nil {
			return nil, nil, fmt.Errorf("admin: search %s: %w", place.name, err)
		}
		steps = append(steps, found)
		reports = append(reports, placeReport{Name: place.name, Count: len(found)})
	}
	return reports, steps, nil
}

// erasePlaces runs the steps of all places, starting at firstPlace. It stops at the first error, because the relay
// would republish a deleted message whose row is not settled. After an earlier error, it only marks the places.
func erasePlaces(places []placeReport, steps [][]func() error, firstPlace int, earlier error) error {
	err := earlier
	for n := range places {
		i := (firstPlace + n) % len(places)
		for _, step := range steps[i] {
			if err == nil {
				err = step()
			}
			if err != nil {
				places[i].Error = err.Error()
			}
		}
	}
	return err
}

// eraseDerived erases pending notifications and table statistics. It runs last, because until then notifiers and
// ANALYZE can still copy data from the other places.
func (x *erasure) eraseDerived(ctx context.Context) error {
	steps, err := x.pendingNotifications(ctx)
	for _, step := range steps {
		if err == nil {
			err = step()
		}
	}
	if err != nil {
		return err
	}
	return x.resample(ctx)
}

func (x *erasure) db() readcommitted.DB { return readcommitted.DB{Pool: x.DB} }

func (x *erasure) operator() operator.Operator {
	return operator.Operator{DB: x.DB, Mesh: x.Mesh, Schema: operator.Schema(x.Schema)}
}

// addEvent records an event or command of the aggregate, and the subscriptions that receive it.
func (x *erasure) addEvent(id, consumer string) {
	x.ids[id] = true
	for _, d := range x.durables {
		if slices.Contains(d.Consumers, consumer) && consumer != command.BridgeConsumer {
			x.recipients["data that "+d.Kind+" "+d.Subscription+" has stored or sent on"] = true
		}
	}
}

// addUnfinished records an event or command that is not handled yet, and what it waits for.
func (x *erasure) addUnfinished(id, waitingFor string) {
	x.unfinished[id] = true
	x.waitingFor[waitingFor] = true
}

func (x *erasure) scheduled(ctx context.Context) ([]func() error, error) {
	return x.findRows(ctx, `consumer, true, true from {{schema}}.scheduled`+whereAggregate, func(id string, _ bool) error { return x.Schema.Cancel(ctx, x.DB, id) })
}

const whereAggregate = ` where aggregate_type = $1 and aggregate_id = $2`

// rowsToErase lists the newest row first, because in an ordered subscription, skipping an event releases the later
// ones.
const rowsToErase = `consumer, status not in ('dispatched', 'skipped'), content_type <> '` + mesh.ErasedContentType + `' or coalesce(error_message, '') <> ''
	or exists (select from {{schema}}.outbox_attempt a where a.event_id = id and a.error_message <> '') from {{schema}}.outbox` + whereAggregate + ` order by seq desc`

// keptHeaders are an event's tenant, and its cause, which is an id and keeps the event's place in a trace.
const keptHeaders = `jsonb_strip_nulls(jsonb_build_object('` + tenant.Header + `', nullif(` + tenantOfRow + `, ''),
	'tracestate', substring(headers ->> 'tracestate' from '^jetmesh=[0-9a-f-]{36}(?::[A-Za-z0-9_-]+)?')))`

// eraseRow also marks the row's command as ended. Otherwise the relay would recreate the command after a loss of
// JetStream's store.
const eraseRow = `
with attempts as (update {{schema}}.outbox_attempt set error_message = '' where event_id = $1)
update {{schema}}.outbox set payload = '', headers = ` + keptHeaders + ` || ` + keptOriginal + `, content_type = '` + mesh.ErasedContentType + `', error_message = null,
	command_ended = case when command_ended is not null then true end, updated_at = now()
where id = $1 and status in ('dispatched', 'skipped')`

func (x *erasure) rows(ctx context.Context) ([]func() error, error) {
	if err := x.findHandovers(ctx); err != nil {
		return nil, err
	}
	if err := x.findUncopied(ctx); err != nil { // before the rows, so that a copy which is made meanwhile is among them
		return nil, err
	}
	return x.findRows(ctx, rowsToErase, func(id string, unfinished bool) (err error) {
		if unfinished {
			_, err = x.operator().Skip(flowstate.ClearingAway(ctx), id, operator.Action{By: x.By})
		}
		if err != nil && !errors.As(err, new(*operator.StateError)) { // a StateError means that the event has settled since the search
			return err
		}
		tag, err := x.db().Exec(ctx, x.Schema.SQL(eraseRow), id)
		if err == nil && tag.RowsAffected() == 0 { // the relay must not publish an event without its payload
			return fmt.Errorf("admin: event %s was replayed or purged during the erasure", id)
		}
		return err
	})
}

const unownedRows = `select id::text from {{schema}}.outbox o` + whereAggregate + ` and consumer = any($3) and status = 'dispatched' and unowned
	and consumer <> '` + subscribers.WebhookConsumer + `'`

// findHandovers marks as unfinished the events that only taps have received and whose consumer now has an owner. If
// they were erased, the owner would never get them.
func (x *erasure) findHandovers(ctx context.Context) error {
	var owned []string
	for _, d := range x.durables {
		owned = append(owned, d.Consumers...)
	}
	rows, err := x.db().Query(ctx, x.Schema.SQL(unownedRows), x.aggregateType, x.aggregateID, owned)
	if err != nil {
		return err
	}
	ids, err := pgx.CollectRows(rows, pgx.RowTo[string])
	if err != nil {
		return err
	}
	for _, id := range ids {
		row, _, err := operator.Schema(x.Schema).Get(ctx, x.DB, id)
		if err != nil {
			return err
		}
		if !row.Purged() && !tenant.Differ(tenantOf(row.Headers), x.Tenant) {
			x.addUnfinished(id, "consumer "+row.Consumer)
		}
	}
	return nil
}

// findRows returns a step for each row of query that is unfinished or has content. query continues a select list with
// the consumer and these two booleans.
func (x *erasure) findRows(ctx context.Context, query string, erase func(id string, unfinished bool) error) (steps []func() error, err error) {
	rows, err := x.db().Query(ctx, x.Schema.SQL(`select id::text, `+tenantOfRow+`, `+query), x.aggregateType, x.aggregateID)
	if err != nil {
		return nil, err
	}
	defer rows.Close()
	for rows.Next() {
		var id, owner, consumer string
		var unfinished, content bool
		if err := rows.Scan(&id, &owner, &consumer, &unfinished, &content); err != nil {
			return nil, err
		}
		if x.isOfOtherTenant(id, owner) {
			continue
		}
		x.addEvent(id, consumer)
		x.rowIDs[id] = true
		switch {
		case unfinished && consumer == "":
			x.addUnfinished(id, "the subscribers of a published event")
		case unfinished:
			x.addUnfinished(id, "consumer "+consumer)
		}
		if content || unfinished {
			steps = append(steps, func() error { return erase(id, unfinished) })
		}
	}
	return steps, rows.Err()
}
