//go:build full

package doctor_test

import (
	"testing"

	"jetmesh/internal/diagnose/doctor"
)

func TestKeepingPayloadsOnceIsSuggestedAndWatched(t *testing.T) {
	t.Parallel()
	p := newPatient(t)
	p.serve()()
	const check = "outbox.payloads"
	// 15,000 handled copies of 300 bytes take 9 MB for their payloads, at a fillfactor of 50.
	p.exec(`insert into mesh.topic_event (id, event_type, aggregate_type, aggregate_id, payload, content_type, trace_id, position, ordinal, numbered_at)
		select gen_random_uuid(), 'order.placed', 'order', n, repeat('1', 300)::bytea, 'application/json', n, n, n, now() from generate_series(1, 5000) n;
		insert into mesh.outbox (id, consumer, event_type, aggregate_type, aggregate_id, payload, content_type, trace_id, status, settled_at, log_position)
		select gen_random_uuid(), consumer, event_type, aggregate_type, aggregate_id, payload, content_type, trace_id, 'dispatched', now(), position
		from mesh.topic_event, unnest(array['a', 'b', 'c']) consumer`)
	if _, by := examine(t, p.cfg); by[check].Check != "" {
		t.Errorf("a small saving is mentioned: %+v", by[check])
	}
	p.cfg.Saving = 1e6
	_, by := examine(t, p.cfg)
	f := expect(t, by, check, doctor.OK, "the topic log has too")
	if saving, _ := f.Facts["savingBytes"].(float64); saving < 6e6 || saving > 12e6 || f.Advice == "" {
		t.Errorf("got %+v, want about 9 MB and the command", f)
	}

	p.exec(`update mesh.meta set keep_payloads = 'returning'`)
	_, by = examine(t, p.cfg)
	expect(t, by, check, doctor.Warning, "get their payloads back")

	p.exec(`update mesh.meta set keep_payloads = 'once'`)
	_, by = examine(t, p.cfg)
	expect(t, by, check, doctor.OK, "kept once")
}
