package main

import (
	"context"
	"testing"
	"testing/synctest"

	"jetmesh/internal/testkit/meshtest"
	"jetmesh/internal/testkit/pgtest"
)

func TestAdminRoleStopsAfterTheOthersHaveDrained(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		roles := serveRoles{has: map[string]bool{serveAdmin: true, serveRelay: true}}
		ctx, interrupt := context.WithCancel(t.Context())
		drained, adminStopped := make(chan struct{}), make(chan struct{})
		go roles.serve(ctx, interrupt, map[string]role{
			serveAdmin: func(ctx context.Context, started func()) error {
				roles.applied()
				started()
				<-ctx.Done()
				close(adminStopped)
				return nil
			},
			serveRelay: func(_ context.Context, started func()) error {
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

func TestPostgresSessionsAreNamedAfterTheCommand(t *testing.T) {
	t.Parallel()
	pool := pgtest.Pool(t, meshtest.Migrate)
	for name, query := range map[string]string{"jetmesh serve": "", "billing": "&application_name=billing"} {
		ctx, stop := context.WithCancel(t.Context())
		ended := make(chan int, 1)
		go func() {
			ended <- run(ctx, []string{"serve", "--roles", "saga", "--database-url", pool.Config().ConnString() + query}, new(output), new(output))
		}()
		meshtest.Await(t, "a session named "+name, func() (found bool) {
			err := pool.QueryRow(ctx, `select exists (select from pg_stat_activity where datname = current_database() and application_name = $1)`, name).Scan(&found)
			return err == nil && found
		})
		stop()
		<-ended
	}
}
