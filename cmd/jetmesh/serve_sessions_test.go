//go:build full

package main

import (
	"context"
	"testing"

	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/pgtest"
)

func TestPostgresSessionsAreNamedAfterTheCommand(t *testing.T) {
	t.Parallel()
	pool := pgtest.Pool(t, meshtest.Migrate)
	for name, query := range map[string]string{"jetmesh serve": "", "billing": "&application_name=billing"} {
		ctx, stop := context.WithCancel(t.Context())
		ended := make(chan int, 1)
		go func() {
			ended <- runHere(ctx, t, []string{"serve", "--roles", "saga", "--database-url", pool.Config().ConnString() + query}, new(output), new(output))
		}()
		meshtest.Await(t, "a session named "+name, func() (found bool) {
			err := pool.QueryRow(ctx, `select exists (select from pg_stat_activity where datname = current_database() and application_name = $1)`, name).Scan(&found)
			return err == nil && found
		})
		stop()
		<-ended
	}
}
