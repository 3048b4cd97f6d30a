package serve

import (
	"context"
	"testing"
	"testing/synctest"
)

func TestAdminRoleStopsAfterTheOthersHaveDrained(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		roles := roleSet{enabled: map[string]bool{roleAdmin: true, roleRelay: true}}
		ctx, interrupt := context.WithCancel(t.Context())
		drained, adminStopped := make(chan struct{}), make(chan struct{})
		go roles.serve(ctx, interrupt, map[string]roleFunc{
			roleAdmin: func(ctx context.Context, started func()) error {
				roles.topologyApplied()
				started()
				<-ctx.Done()
				close(adminStopped)
				return nil
			},
			roleRelay: func(_ context.Context, started func()) error {
				started()
				<-drained
				return nil
			},
		})
		synctest.Wait()
		select {
		case <-adminStopped:
			t.Error("the admin role stopped while the relay was draining")
		default:
		}
		close(drained)
		<-adminStopped
	})
}
