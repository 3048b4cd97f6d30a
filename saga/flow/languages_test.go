//go:build full

package flow_test

import (
	"net/http"
	"net/http/httptest"
	"net/url"
	"testing"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/webhook"
)

// bankInSQL is the participant of docs/reference/flows.md, "In other languages". It refuses the item "dear", and does not answer
// for the item "slow".
const bankInSQL = `
create function bank(key text, op text, reply_to text, expires timestamptz, aggregate_type text, aggregate_id text, trace_id text,
	event_type text, request jsonb) returns void language plpgsql as $$
declare
	first boolean := mesh.flow_barrier(key, op, expires);
	answer text := case op when 'forward' then 'flow.replied' else 'flow.undone' end;
	payload jsonb := case op when 'forward' then '"R"' else '{}' end;
begin
	if first and op = 'forward' and request ->> 'Name' = 'dear' then
		perform mesh.flow_barrier(key, 'compensate');
		answer := 'flow.refused';
		payload := '{"reason": "no funds"}';
	elsif first then
		insert into effect (flow, what) values (aggregate_id, event_type);
	end if;
	if op = 'compensate' or first and request ->> 'Name' <> 'slow' then
		perform mesh.write(reply_to, answer, aggregate_type, aggregate_id, payload, headers => jsonb_build_object('flow-key', key), trace_id => trace_id);
	end if;
end $$`

func TestParticipantNeedsOnlyHTTPAndSQL(t *testing.T) {
	const secret = "of the bank, and of nobody else"
	w, def := newWorld(t), define(chargeStep)
	w.exec(bankInSQL)
	bank := httptest.NewServer(http.HandlerFunc(func(rw http.ResponseWriter, r *http.Request) {
		body, err := webhook.Verify(r, secret)
		var args []any
		for _, name := range []string{"Header-Flow-Key", "Header-Flow-Op", "Header-Flow-Reply-To", "Header-Flow-Expires", "Aggregate-Type", "Aggregate-Id", "Trace-Id", "Event-Type"} {
			value, _ := url.PathUnescape(r.Header.Get("Webhook-" + name))
			args = append(args, value)
		}
		for i := 0; i < 2 && err == nil; i++ { // each request arrives twice
			err = pgx.BeginFunc(r.Context(), w.Pool, func(tx pgx.Tx) error {
				_, err := tx.Exec(r.Context(), `select bank($1, $2, $3, nullif($4, '')::timestamptz, $5, $6, $7, $8, $9)`, append(args, body)...)
				return err
			})
		}
		if err != nil {
			http.Error(rw, err.Error(), http.StatusInternalServerError)
		}
	}))
	t.Cleanup(bank.Close)
	endpoint := webhook.Endpoint{URL: bank.URL, Secrets: []webhook.Secret{{Value: secret}}, AllowedHosts: []string{"127.0.0.1"}}
	w.Handle(append(webhook.Owner(webhook.TapConfig{Name: "bank", Consumers: []string{"bank"}, Endpoint: endpoint}), w.runner(def).Subscription())...)

	w.start(def, "A 1/ä", "book")
	w.start(def, "B", "dear")
	w.start(def, "C", "slow")
	w.await("A 1/ä", "done")
	w.wantEffects("A 1/ä", "charge done(R)")
	w.await("B", "undone")
	w.wantEffects("B", "undone(charge: no funds)")
	meshtest.Await(t, "the slow charge", func() bool { return query[bool](w, `select exists (select from effect where flow = 'C')`) })
	w.fire("C")
	w.await("C", "undone")
	w.wantEffects("C", "charge refund undone(charge: no answer within 1h0m0s)")
}
