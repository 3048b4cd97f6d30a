package server

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"reflect"
	"slices"
	"time"

	"github.com/gofiber/fiber/v2"

	"jetmesh/admin/client"
	"jetmesh/admin/internal/access"
	"jetmesh/admin/internal/handler"
	"jetmesh/admin/internal/ops"
	"jetmesh/admin/internal/problem"
	"jetmesh/internal/operator"
	"jetmesh/internal/outbox/store"
	"jetmesh/outbox"
)

// An export streams all pages of a list. It holds one page at a time, and reads the next page after the client has
// received the previous one.

const (
	maxExports = 4
	// Pages with payloads are smaller, since each may be as large as NATS allows.
	exportPage, exportPageWithPayloads = 200, 10
)

// exports returns the routes of the export operations. At most maxExports of them run at once.
func (h Handlers) exports() map[string]route {
	slots := make(chan struct{}, maxExports)
	events := exportOf(slots, "events", exportPage, eventColumns, h.Ops.ListEvents)
	withPayloads := exportOf(slots, "events", exportPageWithPayloads, slices.Concat(eventColumns, payloadColumns), h.listEventDetails)
	return map[string]route{
		"exportEvents": func(ctx context.Context, x *exchange) (handler.Out, error) {
			if x.c.Query("payloads") == "true" {
				return withPayloads(ctx, x)
			}
			return events(ctx, x)
		},
		"exportFailureGroups": exportOf(slots, "failure-groups", 0, groupColumns, h.listAllFailureGroups),
		"exportDeadLetters":   exportOf(slots, "dead-letters", exportPage, deadLetterColumns, h.Ops.ListDeadLetters),
		"exportAudit":         exportOf(slots, "audit", exportPage, auditColumns, h.Ops.ListAudit),
	}
}

type eventDetailPage struct {
	Items      []client.EventDetail
	NextCursor string
}

// listEventDetails is ListEvents with payloads and headers.
func (h Handlers) listEventDetails(ctx context.Context, r handler.In[client.ListEventsParams, handler.None]) (handler.Out, error) {
	listed, err := h.Ops.ListEvents(ctx, r)
	if err != nil {
		return handler.Out{}, err
	}
	page := listed.Body.(client.EventPage)
	details := eventDetailPage{NextCursor: page.NextCursor}
	for _, e := range page.Items {
		if e.State == client.EventScheduled { // the API shows its payload only once it is due
			details.Items = append(details.Items, ops.EventDetailOf(e, new(store.Row)))
			continue
		}
		row, _, err := operator.Schema(h.Ops.Schema).Get(ctx, h.Ops.DB, e.Id)
		if errors.Is(err, outbox.ErrNotFound) { // the event was purged since the page was read
			continue
		}
		if err != nil {
			return handler.Out{}, err
		}
		d := ops.EventDetailOf(e, &row)
		access.ActorOf(ctx).RedactEvent(&d)
		details.Items = append(details.Items, d)
	}
	return handler.Out{Body: details}, nil
}

// listAllFailureGroups returns an error if the list is truncated, because an exported file could not show that.
func (h Handlers) listAllFailureGroups(ctx context.Context, r handler.In[client.ListFailureGroupsParams, handler.None]) (handler.Out, error) {
	listed, err := h.Ops.ListFailureGroups(ctx, r)
	if err != nil {
		return handler.Out{}, err
	}
	list := access.ActorOf(ctx).Redact(listed.Body).(client.FailureGroupList)
	if list.More {
		return handler.Out{}, problem.New(422, problem.CodeInvalid, fmt.Sprintf("there are more than %d groups: filter by consumer or eventType, or export the failed events", operator.GroupsMost))
	}
	return handler.Out{Body: struct {
		Items      []client.FailureGroup
		NextCursor string
	}{Items: list.Groups}}, nil
}

// exportOf builds the export route for a list handler whose response has Items and NextCursor. The export accepts the
// list's filters.
func exportOf[P any](slots chan struct{}, name string, limit int, columns []string, list func(context.Context, handler.In[P, handler.None]) (handler.Out, error)) route {
	return func(ctx context.Context, x *exchange) (handler.Out, error) {
		filters, err := x.parameters()
		if err != nil {
			return handler.Out{}, err
		}
		select {
		case slots <- struct{}{}:
		default:
			return handler.Out{}, problem.New(429, problem.CodeTooMany, fmt.Sprintf("%d exports are in progress: wait, and try again", maxExports)).WithHeader(fiber.HeaderRetryAfter, "5")
		}
		e := &export{
			s: x.s, actor: x.actor, requestID: x.requestID, conn: x.c.Context().Conn(), shutdown: x.c.Context().Done(), slots: slots,
			name: name, format: exportFormats[x.c.Query("format")], columns: columns,
			list: func(ctx context.Context, cursor string) (handler.Out, error) {
				r := handler.In[P, handler.None]{Body: &handler.None{}}
				paging, _ := json.Marshal(map[string]any{"limit": limit, "cursor": cursor})
				if err := errors.Join(json.Unmarshal(filters, &r.Params), json.Unmarshal(paging, &r.Params)); err != nil {
					return handler.Out{}, fmt.Errorf("admin: the parameters of an export: %w", err)
				}
				return list(ctx, r)
			},
		}
		if h := hostedOf(x.c); h != nil {
			e.conn = nil
			e.shutdown = h.stopped
		}
		e.format.begin(&e.buffer, columns)
		if err := e.readPage(ctx); err != nil { // read the first page before the status is sent, so that a bad filter gets an error response
			e.Close()
			return handler.Out{}, err
		}
		return handler.Out{Body: e}, nil
	}
}

// withExports adds the exports to the other operations.
func (h Handlers) withExports(operations map[string]route) map[string]route {
	maps.Copy(operations, h.exports())
	return operations
}

// An export is a streamed response body. It outlives its exchange.
type export struct {
	s         *Server
	actor     access.Actor
	requestID string
	conn      net.Conn // nil in a Mount, which sets its own deadlines
	shutdown  <-chan struct{}
	slots     chan struct{} // the semaphore of running exports; nil once this export is closed

	name    string
	format  exportFormat
	columns []string
	list    func(ctx context.Context, cursor string) (handler.Out, error)
	cursor  string // the next page's cursor; "" after the last page
	buffer  bytes.Buffer
}

func (e *export) send(c *fiber.Ctx) error {
	c.Set(fiber.HeaderContentType, e.format.mediaType)
	c.Set(fiber.HeaderContentDisposition, fmt.Sprintf(`attachment; filename="%s-%s.%s"`, e.name, e.s.deps.Now().UTC().Format("20060102-150405"), e.format.extension))
	c.Context().SetBodyStream(e, -1)
	return nil
}

// Read returns an error if a later page cannot be read. The server then drops the connection, so the client sees that
// the file is incomplete.
func (e *export) Read(p []byte) (int, error) {
	for e.buffer.Len() == 0 {
		if e.cursor == "" {
			return 0, io.EOF
		}
		if err := e.advance(); err != nil {
			e.s.log.Warn().Err(err).Str("request_id", e.requestID).Msg("an export was interrupted")
			return 0, err
		}
	}
	return e.buffer.Read(p)
}

func (e *export) advance() error {
	select {
	case <-e.shutdown:
		return errors.New("the server is stopping")
	default:
	}
	ctx, cancel := context.WithTimeout(access.WithActor(context.Background(), e.actor), e.s.Cfg.RequestTimeout)
	defer cancel()
	if e.actor.Token != nil { // check the token for each page, so that revoking it ends the export
		if _, err := e.s.deps.Tokens.Confirm(ctx, e.actor.TokenID); err != nil {
			return err
		}
	}
	if err := e.readPage(ctx); err != nil || e.conn == nil {
		return err
	}
	return e.conn.SetWriteDeadline(time.Now().Add(writeTimeout))
}

func (e *export) readPage(ctx context.Context) error {
	listed, err := e.list(ctx, e.cursor)
	if err != nil {
		return err
	}
	page := reflect.ValueOf(e.actor.Redact(listed.Body))
	items := page.FieldByName("Items")
	e.s.hide(e.actor, items)
	for i := range items.Len() {
		if err := e.format.write(&e.buffer, e.columns, items.Index(i)); err != nil {
			return fmt.Errorf("admin: export %s: %w", e.name, err)
		}
	}
	e.cursor = page.FieldByName("NextCursor").String()
	return nil
}

// Close is called by the HTTP server when the response ends, for whatever reason.
func (e *export) Close() error {
	if e.slots != nil {
		<-e.slots
		e.slots = nil
	}
	return nil
}
