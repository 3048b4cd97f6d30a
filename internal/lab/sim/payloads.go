package sim

import (
	"encoding/json"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/pg/readcommitted"
	"jetmesh/internal/sharedpayload"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// sharedPayloads keeps published payloads once, as the guide recommends, and switches that on and off.
var sharedPayloads = feature{
	name: "payloads", usual: true,
	settings: map[string]string{"payloads": "per-copy once once once once once once once once once"},
	ops:      []op{{"keep-payloads {once|once|per-copy} at={outbox}", 1, keepPayloads}},
	situations: []situation{
		{name: "shared", needs: "topics", lines: "set payloads=once; publish {new} type={type} agg={agg} in={outbox}; wait 2s"},
		{name: "outlived", needs: "topics", lines: "set payloads=once; publish {new} type={type} agg={agg} in={outbox}; wait 2s; retain type={type} for=1m at={outbox}; ...; wait 130s"},
	},
	next: map[string]string{"shared": "keep-payloads retain", "outlived": "keep-payloads"},
	start: func(w *world) {
		if w.settings["payloads"] == string(sharedpayload.Once) {
			for _, db := range w.databases {
				check(sharedpayload.Begin(call(), readcommitted.DB{Pool: db.pool}, outbox.DefaultSchema))
			}
		}
	},
	safety: func(w *world, _ *facts) { checkStoredPayloads(w) },
	atRest: checkShownPayloads,
}

func keepPayloads(w *world, l line) bool {
	db := readcommitted.DB{Pool: w.database(l.arg("at")).pool}
	if l.target() == string(sharedpayload.Once) {
		return sharedpayload.Begin(call(), db, outbox.DefaultSchema) == nil
	}
	return sharedpayload.End(call(), db, outbox.DefaultSchema, func(int64) {}) == nil
}

// selectEmptied lists the rows without a payload, and whether each may lack it. It does not use the product's way to the log.
const selectEmptied = `
select trace_id, consumer, status = 'dispatched' and (select keep_payloads <> 'per-copy' from mesh.meta)
	and exists (select from mesh.topic_event e where e.id::text = o.headers ->> '` + mesh.PublishedIDHeader + `')
from mesh.outbox o where payload is null`

// checkStoredPayloads: only a handled copy lacks its payload, while the log has its event and the way back has not ended.
func checkStoredPayloads(w *world) {
	for _, db := range w.databases {
		var mark, consumer string
		var allowed bool
		rows, _ := db.pool.Query(call(), selectEmptied)
		must(pgx.ForEachRow(rows, []any{&mark, &consumer, &allowed}, func() error {
			w.acted("payloads")
			if w.checks("payload", false, mark, consumer) && !allowed {
				w.fail("payload", consumer, "the row of %s has lost its payload", mark)
			}
			return nil
		}))
	}
}

// checkShownPayloads: an operator sees the payload of each handled event.
func checkShownPayloads(w *world, f *facts) {
	for _, db := range w.databases {
		for _, row := range f.rows[db] {
			if row.Status != outbox.StatusDispatched {
				continue
			}
			shown, err := w.admin(db).GetEvent(call(), row.Id)
			if err == nil && shown.ContentType != mesh.ErasedContentType && !json.Valid(shown.Payload) {
				f.expect("payload", row.Consumer, "the row of %s is shown with the payload %q", row.TraceId, shown.Payload)
			}
		}
	}
}
