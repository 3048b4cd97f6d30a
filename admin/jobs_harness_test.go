package admin

import (
	"testing"

	"jetmesh/admin/internal/bulk"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/pgtest"
)

// A jobsOutbox is a database with an admin server that claims jobs only when the test says so.
type jobsOutbox struct {
	*meshtest.Env
	*bulk.Handlers
	t         *testing.T
	stopRelay func()
}

func newJobsOutbox(t *testing.T, env *meshtest.Env) *jobsOutbox {
	return &jobsOutbox{Env: env, Handlers: jobsService(t, env).Bulk, t: t}
}

// besideIt is another database on the same NATS.
func (o *jobsOutbox) besideIt() *jobsOutbox {
	return newJobsOutbox(o.t, meshtest.On(o.t, pgtest.Pool(o.t, meshtest.Migrate), o.NC))
}
