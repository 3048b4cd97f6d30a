package trace

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgerrcode"
	"github.com/jackc/pgx/v5/pgconn"

	"jetmesh/admin/internal/access"
	"jetmesh/admin/internal/handler"
	"jetmesh/admin/internal/redact"
	"jetmesh/internal/message/lineage"
	"jetmesh/internal/operator"
	"jetmesh/internal/operator/published"
	"jetmesh/internal/outbox/store"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/saga"
	"jetmesh/saga/command"
)

// A collector reads the records of a tree. It runs a few indexed queries for each trace, and none for each event.
type collector struct {
	*tracer
	mayCommands bool
	hidden      *redact.List      // for the errors of commands, which may be any outbox's
	endpoints   map[string]string // the names of webhook endpoints by subscription, if the caller may see them

	written  map[string]store.Row // with copies and scheduled events
	log      map[string]published.Event
	commands map[string]command.Command
	traces   map[string]time.Time // the time of the latest record of each trace
	matches  map[string]bool      // records whose id or key is the id asked for
	own      map[string]bool      // records that the id stands for
	tried    map[string]bool      // causes that were looked up by id
}

func newCollector(ctx context.Context, s *Handlers) *collector {
	c := &collector{tracer: &tracer{s: s}, written: map[string]store.Row{}, log: map[string]published.Event{},
		commands: map[string]command.Command{}, traces: map[string]time.Time{}, matches: map[string]bool{}, own: map[string]bool{}, tried: map[string]bool{}}
	c.mayCommands = c.may(ctx, access.ViewCommands, "commands")
	c.hidden = s.HiddenByOutbox(ctx).All
	if access.ActorOf(ctx).May(access.ViewEndpoints) {
		c.endpoints = map[string]string{}
		for _, e := range s.Snapshots.Peek().Endpoints {
			if !e.Configured {
				c.endpoints[e.Subscription] = "endpoint " + e.Name
			}
		}
	}
	return c
}

func (c *collector) size() int { return len(c.written) + len(c.log) + len(c.commands) }

// findAnyField finds the records that the timeline of a reading starts from.
func (c *collector) findAnyField(ctx context.Context, as reading) error {
	c.reading = as
	batch, err := c.eventsOfBatch(c.natsCtx)
	if err != nil {
		return err
	}
	selectors := as.selectors()
	for _, id := range batch {
		selectors = append(selectors, selector{id: id})
	}
	if as.mayBeRecord() {
		selectors = append(selectors, selector{id: as.id})
	}
	for _, by := range selectors {
		if err := c.find(ctx, by); err != nil {
			return err
		}
	}
	if !as.mayBeRecord() || len(c.traces) > 0 || !c.may(ctx, access.ViewSagas, "sagas") {
		return nil
	}
	d, err := c.s.Sagas.Get(ctx, as.id)
	if errors.Is(err, saga.ErrNotFound) {
		return c.findFlow(ctx, as.id)
	}
	if err == nil {
		c.traces[d.TraceID] = d.CreatedAt
	}
	return c.ignoreOutage(err, "the sagas")
}

// find adds the selected records. It reads scheduled events first, so that one which falls due meanwhile is not missed.
func (c *collector) find(ctx context.Context, by selector) error {
	cut := false
	for _, source := range []struct {
		name string
		find func(context.Context, selector) (more bool, err error)
	}{{"scheduled events", c.findScheduled}, {"published events", c.findInLog}, {"events", c.findWritten}, {"commands", c.findCommands}} {
		more, err := source.find(ctx, by)
		pg, _ := errors.AsType[*pgconn.PgError](err)
		switch {
		case more && by.traceID != "":
			cut = true
			c.markIncomplete(fmt.Sprintf("%s beyond %d of one request", source.name, maxEvents))
		case more:
			c.markIncomplete("earlier requests")
		case pg != nil && pg.Code == pgerrcode.InsufficientPrivilege:
			c.withheld = append(c.withheld, source.name+": the database user may not read them")
		case errors.Is(err, outbox.ErrNotFound), errors.Is(err, command.ErrNotFound):
		case c.ignoreOutage(err, source.name) != nil:
			return err
		}
	}
	if cut {
		if err := c.findCauses(ctx, by.traceID); err != nil {
			return err
		}
	}
	return c.dropPurgeTimers(ctx, by.traceID)
}

// maxCauses bounds the records that findCauses looks up for one tree.
const maxCauses = 20

// findCauses adds the causes that the limit on a request's events has cut off, nearest first. The limit keeps the latest
// events, so an event with thousands of effects would otherwise be missing above them.
func (c *collector) findCauses(ctx context.Context, traceID string) error {
	for len(c.tried) < maxCauses {
		id := c.missingCause(traceID)
		if id == "" {
			break
		}
		c.tried[id] = true
		if err := c.find(ctx, selector{id: id}); err != nil {
			return err
		}
		delete(c.matches, id)
	}
	return nil
}

// missingCause returns the latest id that a record of a trace names as its cause or original, and that was
// neither found nor tried. It returns "" if there is none.
func (c *collector) missingCause(traceID string) (latest string) {
	consider := func(e *mesh.Event) {
		cause, _ := lineage.Split(e.TraceState)
		for _, id := range []string{cause.ID, published.IDOf(e), handler.OriginalID(e)} {
			_, written := c.written[id]
			_, inLog := c.log[id]
			_, isCommand := c.commands[id]
			if e.TraceID == traceID && id > latest && !c.tried[id] && !written && !inLog && !isCommand && uuid.Validate(id) == nil {
				latest = id
			}
		}
	}
	for _, r := range c.written {
		consider(&r.Event)
	}
	for _, e := range c.log {
		consider(&e.Event)
	}
	return latest
}

func (c *collector) note(by selector, id, traceID string, at time.Time) {
	if at.After(c.traces[traceID]) {
		c.traces[traceID] = at
	}
	if by.id != "" || by.key != "" {
		c.matches[id] = true
	}
}

func (c *collector) addRows(by selector, rows ...store.Row) {
	for _, r := range rows {
		if !access.CarriesCommands(r.Consumer) || c.mayCommands {
			r.Payload = nil
			c.written[r.ID] = r
			c.note(by, r.ID, r.TraceID, r.CreatedAt)
		}
	}
}

func (c *collector) findScheduled(ctx context.Context, by selector) (bool, error) {
	page, err := operator.Schema(c.s.Schema).ListScheduled(ctx, c.s.DB, by.scheduled(), maxEvents, "")
	c.addRows(by, page.Items...)
	return page.NextCursor != "", err
}

func (c *collector) findWritten(ctx context.Context, by selector) (bool, error) {
	if by.id == "" {
		page, err := operator.Schema(c.s.Schema).List(ctx, c.s.DB, by.written(), maxEvents, "")
		c.addRows(by, page.Items...)
		return page.NextCursor != "", err
	}
	row, _, err := operator.Schema(c.s.Schema).Get(ctx, c.s.DB, by.id)
	if err == nil {
		c.addRows(by, row)
	}
	return false, err
}

func (c *collector) findInLog(ctx context.Context, by selector) (_ bool, err error) {
	log, page := published.Log{DB: c.s.DB, Schema: c.s.Schema}, published.Page{Items: make([]published.Event, 1)}
	if by.id == "" {
		page, err = log.Find(ctx, by.published(), maxEvents, "")
	} else {
		page.Items[0], err = log.Get(ctx, by.id)
	}
	if err != nil {
		return false, err
	}
	for _, e := range page.Items {
		delete(c.written, e.ID) // it was still scheduled a moment ago
		c.log[e.ID] = e
		c.note(by, e.ID, e.TraceID, e.CreatedAt)
	}
	return page.NextCursor != "", nil
}

func (c *collector) findCommands(_ context.Context, by selector) (bool, error) {
	if !c.mayCommands || c.s.CommandView == nil {
		return false, nil
	}
	list, more, err := c.listCommands(by)
	if err != nil {
		return false, err
	}
	found := map[string]command.Command{}
	for _, cmd := range list {
		if cmd.TraceID == "" { // a trimmed command has lost it
			continue
		}
		c.note(by, cmd.ID, cmd.TraceID, cmd.CreatedAt)
		if _, known := c.commands[cmd.ID]; !known {
			found[cmd.ID] = cmd
		}
	}
	list, err = c.withAttempts(c.natsCtx, found)
	for _, cmd := range list {
		c.commands[cmd.ID] = cmd
	}
	return more, err
}

func (c *collector) listCommands(by selector) (_ []command.Command, more bool, _ error) {
	if by.id != "" {
		cmd, _, err := c.s.Commands.Get(c.natsCtx, by.id)
		return []command.Command{cmd}, false, err
	}
	list, next, fresh, err := c.s.CommandView.List(by.commands(), maxCommands, "")
	if fresh.Stale {
		c.markIncomplete("the latest commands")
	}
	return list, next != "", err
}
