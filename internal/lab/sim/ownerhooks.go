package sim

import (
	"context"
	"net/http"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/admin/client"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// ownerHooks makes an endpoint with no setting the handler of the consumer courier. Its receiver is down for longer than
// ten attempts take, which must exhaust no event.
var ownerHooks = feature{
	name: "owner-hooks", needs: []string{"webhooks"},
	excludes: []string{"nights"}, // a night may end its RetryFor
	ops:      []op{{"book-courier {new} in={outbox} down={0s|20s|6m}", 1, bookCourier}},
	booted: func(w *world) {
		if w.process("sender1") != nil {
			stateOf[courierState](w).endpoint = must(w.admin(w.databases[0]).CreateWebhookEndpoint(call(), client.WebhookEndpointInput{
				Name: "courier", Url: "http://" + partnerHost + courierPath, Owner: pickup.Consumer, Secret: "the secret of a simulated courier",
			})).Id
		}
	},
	repair: func(w *world) {
		for db, rows := range w.gather().rows {
			for _, row := range rows {
				if row.Consumer == pickup.Consumer && time.Until(row.NextRetryAt) > time.Minute { // the default backoff can outlast restWithin
					w.replay(db, row, true)
				}
			}
		}
	},
	safety: func(w *world, f *facts) {
		for _, rows := range f.rows {
			for _, row := range filter(rows, func(row client.Event) bool { return row.Consumer == pickup.Consumer }) {
				if w.checks("retry-for", w.timesMarked(row.TraceId) > 0 || row.ErrorCode == mesh.CodeCrashLoop, row.Id) && exhausted(row) {
					w.fail("retry-for", pickup.Consumer, "%s is exhausted after %d failures: %s", row.TraceId, row.RetryCount, row.ErrorMessage)
				}
			}
		}
	},
}

const courierPath = "/courier"

var pickup = mesh.Route[string]{Consumer: "courier", Type: "pickup.booked", AggregateType: "pickup"}

type courierState struct {
	endpoint string

	mu        sync.Mutex
	downUntil time.Time
}

// bookCourier waits for the end of the outage. The rule unsettled then sees that the event arrives.
func bookCourier(w *world, l line) bool {
	mark, state, down := l.target(), stateOf[courierState](w), duration(l.arg("down"))
	if state.endpoint == "" || time.Since(w.began)+down > 10*time.Minute { // a fake minute takes a real second
		return false
	}
	state.mu.Lock()
	state.downUntil = time.Now().Add(down)
	state.mu.Unlock()
	defer time.Sleep(down)
	return w.transact(l, func(ctx context.Context, tx pgx.Tx) error {
		_, err := outbox.New(nil).Write(mesh.WithTraceID(ctx, mark), tx, pickup.New(mark, mark))
		return err
	}, func() {})
}

func (s *courierState) answer() *http.Response {
	s.mu.Lock()
	defer s.mu.Unlock()
	answer := &http.Response{StatusCode: http.StatusNoContent, ProtoMajor: 1, ProtoMinor: 1}
	if time.Now().Before(s.downUntil) {
		answer.StatusCode = http.StatusInternalServerError
	}
	return answer
}
