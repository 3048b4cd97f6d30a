//go:build full

package admin

import (
	"strings"
	"testing"

	"jetmesh/admin/client"
	"jetmesh/admin/internal/handler"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/recurring"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// kindsOfWork make unfinished work for the order O-1.
var kindsOfWork = map[string]string{
	"written":           `select mesh.write('orders', 'order.paid', 'order', 'O-1', '"secret"'::json)`,
	"scheduled":         `select mesh.schedule('2199-01-01', 'orders', 'order.paid', 'order', 'O-1', '"secret"'::json)`,
	"published":         `select mesh.publish('order.paid', 'order', 'O-1', '"secret"'::json)`,
	"scheduled publish": `select mesh.publish('order.paid', 'order', 'O-1', '"secret"'::json, not_before => '2199-01-01')`,
	"debounced":         `select mesh.debounce('1 hour', 'orders', 'order.paid', 'order', 'O-1', '"secret"'::json)`,
	"debounced publish": `select mesh.debounce('1 hour', null, 'order.paid', 'order', 'O-1', '"secret"'::json)`,
	"recurring":         `select mesh.recur('bill', 'orders', 'order.billed', 'order', 'O-1', '"secret"'::json, every => '1 day')`,
}

func (o *jobsOutbox) exec(statement string) {
	o.t.Helper()
	if _, err := o.Pool.Exec(o.t.Context(), statement); err != nil {
		o.t.Fatal(err)
	}
}

// askToErase only stores the job. Whichever server claims it, first or after a crash, starts from that.
func (o *jobsOutbox) askToErase() string {
	o.t.Helper()
	action := client.EraseAction{AggregateType: "order", AggregateId: "O-1", SkipUnfinished: true}
	out, err := o.EraseAggregate(o.t.Context(), handler.In[handler.None, client.EraseAction]{Body: &action})
	if err != nil {
		o.t.Fatal(err)
	}
	return out.Body.(client.ErasureJobs).Items[0].Id
}

func (o *jobsOutbox) expectSecrets(want int) {
	o.t.Helper()
	const count = `select count(*) from (
		select payload from mesh.outbox where status <> 'skipped' union all select payload from mesh.scheduled union all select payload from mesh.recurring
		union all select payload from mesh.topic_event union all select payload from mesh.topic_scheduled) e where payload = '"secret"'`
	var got int
	if err := o.Pool.QueryRow(o.t.Context(), count).Scan(&got); err != nil || got != want {
		o.t.Fatalf("%d events have their payload (%v), want %d", got, err, want)
	}
}

func TestErasureJobSkipsNoWorkFromAfterItsRequest(t *testing.T) {
	t.Parallel()
	for kind, statement := range kindsOfWork {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			o := newJobsOutbox(t, meshtest.New(t))
			o.pending()
			if strings.HasPrefix(kind, "debounced") { // the newer write replaces this one
				o.exec(strings.Replace(statement, "secret", "older", 1))
			}
			early := o.askToErase()
			o.exec(statement)
			o.work()
			o.expectSecrets(1)
			o.expect(early, client.JobResultRefused)
			if refusals := o.job(early).Refused; len(refusals) != 1 || !strings.Contains(refusals[0].Detail, "came after the request") {
				t.Errorf("got the refusals %+v, want one that names the newer work", refusals)
			}

			again := o.askToErase()
			o.work()
			o.expect(again, client.JobResultComplete)
			o.expectSecrets(0)
		})
	}
}

func TestErasureJobSkipsNoNewerEventOfAnOlderTransaction(t *testing.T) {
	t.Parallel()
	o, ctx := newJobsOutbox(t, meshtest.New(t)), t.Context()
	tx, err := o.Pool.Begin(ctx)
	if err != nil {
		t.Fatal(err)
	}
	defer tx.Rollback(ctx)
	id := o.askToErase()
	if _, err := tx.Exec(ctx, kindsOfWork["written"]); err != nil {
		t.Fatal(err)
	}
	if err := tx.Commit(ctx); err != nil {
		t.Fatal(err)
	}
	o.work()
	o.expectSecrets(1)
	o.expect(id, client.JobResultRefused)
}

func TestErasureJobGoesOnIfNoNewerWorkWaits(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ before, after string }{
		"a handled event":   {kindsOfWork["scheduled"], kindsOfWork["written"] + `; update mesh.outbox set status = 'dispatched', settled_at = now()`},
		"another aggregate": {kindsOfWork["written"], `select mesh.write('orders', 'order.paid', 'order', 'O-2', '2'::json)`},
		"a copy of an older event": {kindsOfWork["published"], `
			insert into mesh.outbox (id, consumer, event_type, aggregate_type, aggregate_id, payload, content_type, trace_id, headers)
			select gen_random_uuid(), 'loyalty', event_type, aggregate_type, aggregate_id, payload, content_type, trace_id,
				jsonb_build_object('` + mesh.PublishedIDHeader + `', id) from mesh.topic_event`},
		"an occurrence": {kindsOfWork["recurring"], `
			insert into mesh.scheduled (id, not_before, consumer, event_type, aggregate_type, aggregate_id, payload, content_type, trace_id, headers)
			select gen_random_uuid(), now(), consumer, event_type, aggregate_type, aggregate_id, payload, content_type, 't',
				jsonb_build_object('` + recurring.NameHeader + `', name) from mesh.recurring`},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			o := newJobsOutbox(t, meshtest.New(t))
			o.exec(c.before)
			id := o.askToErase()
			o.exec(c.after)
			o.work()
			o.expect(id, client.JobResultComplete)
			o.expectSecrets(0)
		})
	}
}

func TestErasureJobSkipsOlderEventsThatFallDueMeanwhile(t *testing.T) {
	t.Parallel()
	o := newJobsOutbox(t, meshtest.New(t))
	for _, kind := range []string{"scheduled", "scheduled publish", "debounced", "debounced publish"} {
		o.exec(kindsOfWork[kind])
	}
	id := o.askToErase()
	o.exec(`update mesh.scheduled set not_before = now(); update mesh.topic_scheduled set not_before = now()`)
	_, stop := o.Relay(outbox.RelayConfig{})
	meshtest.Await(t, "the relay to move the events", func() (moved bool) {
		const none = `select not exists (select from mesh.scheduled union all select from mesh.topic_scheduled)`
		return o.Pool.QueryRow(t.Context(), none).Scan(&moved) == nil && moved
	})
	stop()
	o.work()
	o.expect(id, client.JobResultComplete)
	o.expectSecrets(0)
}
