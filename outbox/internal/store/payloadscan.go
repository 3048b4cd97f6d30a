package store

import (
	"context"
	"time"

	"github.com/jackc/pgx/v5"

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
func (p *PayloadScan) Read(ctx context.Context, tx pgx.Tx, table string, events []mesh.Event) (matches []bool, err error) {
	ids := make([]string, len(events))
	for i := range events {
		ids[i] = events[i].ID
	}
	rows, _ := tx.Query(ctx, `
		select payload from (
			select n, payload, sum(octet_length(payload)) over (order by n) - octet_length(payload) as bytes_before
			from unnest($1::uuid[]) with ordinality i (id, n), lateral (select payload from `+table+` e where e.id = i.id offset 0) e
		) e where bytes_before < $2 order by n`, UUIDs(ids), maxScannedBytes-p.bytes) // ForEachRow returns the error
	var payload []byte
	_, err = pgx.ForEachRow(rows, []any{&payload}, func() error {
		e := events[len(matches)]
		e.Payload = payload
		p.bytes += len(payload)
		matches = append(matches, p.match(&e))
		return nil
	})
	return matches, err
}
