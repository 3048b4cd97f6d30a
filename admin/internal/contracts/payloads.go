package contracts

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"

	"jetmesh/admin/client"
	"jetmesh/admin/internal/access"
	"jetmesh/admin/internal/handler"
	"jetmesh/admin/internal/problem"
	"jetmesh/internal/jsonx/shape"
	"jetmesh/internal/pg/readcommitted"
	"jetmesh/mesh"
)

const (
	// A reader gets the newest maxNewest payloads of each table, and a fifth as many of the oldest. Many readers share
	// sharedNewest, but each gets minNewest.
	maxNewest, minNewest, sharedNewest = 100, 10, 5000
	// sharedBytes bounds the payloads of all readers together, except for each reader's newest.
	sharedBytes = 64 << 20
	maxEventIDs = 3
	// maxTrialFindings bounds a reader's findings, because a payload's keys can be data.
	maxTrialFindings = 50
)

const useIndexes = `set local enable_seqscan = off; set local enable_bitmapscan = off; set local jit = off`

// selectPayloads reads both ends of the log and of the index outbox_kind, for up to 20 aggregate types. A copy has the
// id of its published event, so that they count once. The arrays keep the planner from choosing outbox_created.
const selectPayloads = `
select w.n, p.id, p.payload
from unnest($1::text[], $2::text[]) with ordinality w (consumer, event_type, n), lateral (
	with recursive kinds (aggregate_type) as (
		(select aggregate_type from {{schema}}.outbox where consumer = w.consumer and event_type = w.event_type order by 1 limit 1)
		union all
		select o.aggregate_type from kinds k, lateral (
			select aggregate_type from {{schema}}.outbox
			where consumer = w.consumer and event_type = w.event_type and aggregate_type > k.aggregate_type order by 1 limit 1) o
	), found as (
		select coalesce(e.headers ->> '` + mesh.PublishedIDHeader + `', e.id::text) as id, e.created_at, e.content_type, e.payload
		from (select * from kinds limit 20) k, lateral (
			(select id, headers, created_at, content_type, payload from {{schema}}.outbox
			where consumer = any(array[w.consumer]) and event_type = w.event_type and aggregate_type = k.aggregate_type
			order by consumer desc, created_at desc limit $3)
			union all
			(select id, headers, created_at, content_type, payload from {{schema}}.outbox
			where consumer = any(array[w.consumer]) and event_type = w.event_type and aggregate_type = k.aggregate_type
			order by consumer, created_at limit $3 / 5)) e
		union all
		(select id::text, created_at, content_type, payload from {{schema}}.topic_event
		where event_type = any(array[w.event_type]) and position is not null order by event_type desc, position desc limit $3)
		union all
		(select id::text, created_at, content_type, payload from {{schema}}.topic_event
		where event_type = any(array[w.event_type]) and position is not null order by event_type, position limit $3 / 5)
	)
	select id, payload, sum(octet_length(payload)) over (order by created_at desc, id) - octet_length(payload) as newer_bytes
	from (select distinct on (id) * from found where content_type <> '` + mesh.ErasedContentType + `') f
) p where p.newer_bytes < $4`

// TryContracts tries a file's readers on this outbox's stored payloads.
func (h *Handlers) TryContracts(ctx context.Context, r handler.In[handler.None, client.ContractTrialRequest]) (handler.Out, error) {
	file, err := parseFile("file", r.Body.File)
	if err != nil {
		return handler.Out{}, err
	}
	actor := access.ActorOf(ctx)
	var trials []*trial
	var consumers, types []string
	for _, r := range file.Readers {
		if needs := actor.MissingPermission(access.ViewEvents, r.Consumer); needs != "" {
			return handler.Out{}, access.Denied(needs)
		}
		if strings.ContainsRune(r.Consumer+r.Type, 0) {
			return handler.Out{}, &mesh.FieldError{Field: "file", Reason: "has a name that holds NUL"}
		}
		if !r.Reply {
			trials = append(trials, &trial{reader: r, hidden: h.HiddenFrom(actor), index: map[shape.Finding]int{}})
			consumers, types = append(consumers, r.Consumer), append(types, r.Type)
		}
	}
	result := client.ContractTrial{Findings: []client.ContractFinding{}}
	err = pgx.BeginTxFunc(ctx, h.DB, readcommitted.ReadOnly, func(tx pgx.Tx) error {
		missing, err := h.Schema.MissingIndexes(ctx, tx)
		if err != nil {
			return err
		}
		if slices.Contains(missing, "outbox_kind") { // each reader would read the whole table
			return problem.New(http.StatusServiceUnavailable, problem.CodeUnavailable, "the index outbox_kind is missing: run `jetmesh migrate up`")
		}
		if _, err := tx.Exec(ctx, useIndexes); err != nil {
			return err
		}
		var (
			n       int
			id      string
			payload []byte
		)
		share := max(len(trials), 1)
		newest := min(max(sharedNewest/share, minNewest), maxNewest)
		rows, _ := tx.Query(ctx, h.Schema.SQL(selectPayloads), consumers, types, newest, sharedBytes/share) // ForEachRow returns the error
		_, err = pgx.ForEachRow(rows, []any{&n, &id, &payload}, func() error {
			trials[n-1].try(id, payload)
			result.Payloads++
			return ctx.Err()
		})
		return err
	})
	if err != nil {
		return handler.Out{}, fmt.Errorf("contracts: read stored payloads: %w", err)
	}
	for _, t := range trials {
		result.Findings = append(result.Findings, t.findings...)
	}
	for _, data := range file.Flows {
		if err := h.tryFlows(ctx, data, &result); err != nil {
			return handler.Out{}, err
		}
	}
	return handler.Out{Body: result}, nil
}

// A trial collects the findings of one reader.
type trial struct {
	reader   shape.Reader
	hidden   []string
	findings []client.ContractFinding
	index    map[shape.Finding]int
}

// try gives the reader null in place of each hidden value, so that no choice of shapes can reveal anything about it.
func (t *trial) try(id string, payload []byte) {
	payload, hid := t.hide(payload)
	found := shape.Try(t.reader, payload)
	if len(hid) > 0 {
		for _, field := range t.reader.Shape.Fields() {
			if !hid[strings.ToLower(field.Path[strings.LastIndex(field.Path, ".")+1:])] {
				continue
			}
			found = slices.DeleteFunc(found, func(f shape.Finding) bool { return f.Field == field.Path })
			found = append(found, shape.Finding{
				Verdict: shape.CannotTell, Field: field.Path, Reason: fmt.Sprintf("reads %q, a hidden field, whose values are not tried", field.Path),
			})
		}
	}
	t.add(id, found)
}

func (t *trial) add(id string, found shape.Result) {
	for _, f := range found {
		i, known := t.index[f]
		if !known {
			if len(t.findings) >= maxTrialFindings && t.has(f.Verdict) {
				continue
			}
			i, t.findings = len(t.findings), append(t.findings, findingOf(t.reader, f))
			t.index[f] = i
		}
		if t.findings[i].Events++; t.findings[i].Events <= maxEventIDs {
			t.findings[i].EventIds = append(t.findings[i].EventIds, id)
		}
	}
}

func (t *trial) has(v shape.Verdict) bool {
	return slices.ContainsFunc(t.findings, func(f client.ContractFinding) bool { return string(f.Verdict) == string(v) })
}

// hide sets a payload's hidden fields to null, and returns their names in lower case.
func (t *trial) hide(payload []byte) (_ []byte, hid map[string]bool) {
	if len(t.hidden) == 0 || !json.Valid(payload) {
		return payload, nil
	}
	var root any
	decoder := json.NewDecoder(bytes.NewReader(payload))
	decoder.UseNumber()
	_ = decoder.Decode(&root) // the payload is valid
	hid = map[string]bool{}
	var visit func(any)
	visit = func(v any) {
		switch v := v.(type) {
		case []any:
			for _, item := range v {
				visit(item)
			}
		case map[string]any:
			for key, value := range v {
				if slices.ContainsFunc(t.hidden, func(name string) bool { return strings.EqualFold(name, key) }) {
					v[key], hid[strings.ToLower(key)] = nil, true
				} else {
					visit(value)
				}
			}
		}
	}
	if visit(root); len(hid) > 0 {
		payload, _ = json.Marshal(root) // root was decoded from JSON
	}
	return payload, hid
}
