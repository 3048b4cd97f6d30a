//go:build full

package schema_test

import (
	"testing"

	"jetmesh/outbox"
)

// beforePlanned is the last version whose table failure cannot tell a postponement from a retry.
const beforePlanned = 43

// waitInRow changes an event's row as a relay does for an outcome that waits there, without the kind of its wait.
func (d database) waitInRow(aggregate, code, retryCount string) {
	d.t.Helper()
	d.exec(`update mesh.outbox set status = 'failed', tracked_status = 'redeliver', attempt = attempt + 1, retry_count = ` + retryCount + `,
		next_retry_at = now() + interval '1 hour', updated_at = clock_timestamp(), error_code = '` + code + `', error_message = 'not yet'
		where aggregate_id = '` + aggregate + `'`)
}

func TestOnlyAHandlersPostponementIsPlanned(t *testing.T) {
	t.Parallel()
	d := emptyDatabase(t)
	d.install(beforePlanned)
	d.exec(`select mesh.write('shipping', 'order.placed', 'order', id, '{}') from unnest('{unpaid,retried,unhandled,timeout,held,webhook}'::text[]) id`)
	d.exec(`select mesh.write(consumer, 'asked', 'order', consumer, '{}') from unnest('{flow-ship,jetmesh-commands}'::text[]) consumer`)
	runAll := func(retries string) {
		d.waitInRow("flow-ship", "handler_error", "0")
		d.waitInRow("jetmesh-commands", "handler_error", "0")
		d.waitInRow("unpaid", "handler_error", "0")
		d.waitInRow("retried", "handler_error", retries)
		d.waitInRow("unhandled", "no_handler", "0")
		d.waitInRow("timeout", "handler_timeout", "0")
		d.waitInRow("held", "held", "0")
		d.waitInRow("webhook", "webhook_disabled", "0")
	}
	const rows = ` from mesh.failure f join mesh.outbox o using (seq) `
	expectPlanned := func(ids string) {
		t.Helper()
		expectSame(t, d.pairs(`select 'planned', coalesce(string_agg(aggregate_id, ','), '')`+rows+`where planned`), map[string]string{"planned": ids})
	}
	runAll("1")
	must(t, d.migrate())
	expectPlanned("unpaid")

	postpone := func(aggregate string) {
		d.exec(`update mesh.outbox set wait_kind = 'postponed', wait_after = array[generation, attempt + 1] where aggregate_id = '` + aggregate + `'`)
	}
	postpone("unpaid")
	runAll("2")
	expectPlanned("unpaid")

	postpone("retried")
	d.waitInRow("retried", "handler_error", "2")
	d.waitInRow("unpaid", "handler_error", "1")
	expectPlanned("retried")
	expectSame(t, d.pairs(`select aggregate_id, 'failing since now'`+rows+`where first_failed_at = failed_at`), map[string]string{"unpaid": "failing since now"})

	d.exec(`update mesh.outbox set status = 'skipped', tracked_status = 'skipped', next_retry_at = null, settled_at = now() where aggregate_id = 'retried'`)
	expectPlanned("")

	must(t, outbox.DefaultSchema.MigrateDown(t.Context(), d.conn.Conn(), beforePlanned, false))
	d.waitInRow("unpaid", "handler_error", "1")
}
