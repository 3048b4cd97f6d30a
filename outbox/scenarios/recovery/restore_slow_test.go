//go:build full

package recovery

import (
	"testing"
	"time"

	repair "jetmesh/internal/operator/recovery"
	"jetmesh/outbox"
)

// pg_restore makes the tables first, then loads their rows, and then makes their indexes.
func TestHandlersWaitWhileADumpIsBeingRestored(t *testing.T) {
	for _, kind := range []string{"batches", "ordered"} {
		t.Run(kind, func(t *testing.T) {
			withTwoServices(t, func(s *twoServices) {
				s.shop.Relay(outbox.RelayConfig{})
				sub := s.orderedSubscription()
				if kind == "batches" {
					sub = outbox.HandleBatch(outbox.New(s.billing.Pool), charged, enterAll)
				}
				s.start(sub)
				s.handle(2)
				s.backUp()
				s.handle(3)
				exec(s.t, s.billing, `truncate entry, mesh.inbox, mesh.mark; alter table mesh.inbox drop constraint inbox_pkey`)
				s.billing.Pool.Reset()
				s.write(s.shop, 2)
				time.Sleep(2 * time.Minute)
				if rows := scan[int](s.t, s.billing, `select (select count(*) from entry) + count(*) from mesh.mark`); rows > 0 {
					s.t.Fatalf("%d rows were written during the restore", rows)
				}

				s.restore()
				exec(s.t, s.billing, `alter table mesh.inbox add constraint any_name primary key (subscription, consumer, event_type, key)`)
				time.Sleep(time.Minute)
				s.recover(repair.Options{})
				if got := s.awaitEnd(); got.State != repair.Repaired {
					s.t.Errorf("got %+v, want a complete repair", got)
				}
				s.expectEntries(!sub.Unordered)
			})
		})
	}
}
