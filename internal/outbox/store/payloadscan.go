package store

import (
	"context"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/sharedpayload"
	"jetmesh/mesh"
)

// maxScannedBytes bounds the payloads that one page of a search reads.
const maxScannedBytes = 16 << 20

// A PayloadScan searches payloads for one page of a list, within bounds of time and bytes.
type PayloadScan struct {
	match func(*mesh.Event) bool
	bytes int
	ends  time.Time
}

// NewPayloadScan returns a scan whose time begins now.
func NewPayloadScan(match func(*mesh.Event) bool, budget time.Duration) *PayloadScan {
	return &PayloadScan{match: match, ends: time.Now().Add(budget)}
}

// Spent reports whether the page must end.
func (p *PayloadScan) Spent() bool { return p.bytes >= maxScannedBytes || time.Now().After(p.ends) }

// Read reports which of the events match. If the bytes run out, the result covers only the first events. The events must
// come from the table, in the snapshot of tx.
func (p *PayloadScan) Read(ctx context.Context, tx pgx.Tx, schema Schema, table string, events []mesh.Event) (matches []bool, err error) {
	ids := make([]string, len(events))
	for i := range events {
		ids[i] = events[i].ID
	}
	payloads, err := readPayloads(ctx, tx, schema, `select payload from {{schema}}.`+table+` where id = i.id`, ids, maxScannedBytes-p.bytes)
	if slices.ContainsFunc(payloads, func(payload []byte) bool { return payload == nil }) {
		payloads, err = ReadSharedPayloads(ctx, tx, schema, ids, maxScannedBytes-p.bytes)
	}
	for i, payload := range payloads {
		e := events[i]
		e.Payload = payload
		p.bytes += len(payload)
		matches = append(matches, p.match(&e))
	}
	return matches, err
}

// ReadSharedPayloads returns the payloads of the first outbox rows, up to about maxBytes. It gives nil for a row that is
// erased or gone. It needs a grant on the topic log, so call it only after a row has turned out to lack its payload.
func ReadSharedPayloads(ctx context.Context, db Querier, schema Schema, ids []string, maxBytes int) ([][]byte, error) {
	const payload = `select ` + sharedpayload.OfRow + ` from {{schema}}.outbox o where o.id = i.id and o.content_type <> '` + mesh.ErasedContentType + `'`
	return readPayloads(ctx, db, schema, payload, ids, maxBytes)
}

// readPayloads runs a query for the payload of row i.id for each id, until the bytes run out.
func readPayloads(ctx context.Context, db Querier, schema Schema, query string, ids []string, maxBytes int) ([][]byte, error) {
	return QueryAll(ctx, db, pgx.RowTo[[]byte], schema.SQL(`
		select payload from (
			select n, payload, sum(octet_length(payload)) over (order by n rows between unbounded preceding and 1 preceding) as bytes_before
			from unnest($1::uuid[]) with ordinality i (id, n) left join lateral (`+query+` offset 0) e (payload) on true
		) e where coalesce(bytes_before, 0) < $2 order by n`), UUIDs(ids), maxBytes)
}
