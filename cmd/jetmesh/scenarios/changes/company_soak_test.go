//go:build soak

package changes

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/devserver/freeport"
	"jetmesh/internal/devserver/postgres"
	"jetmesh/internal/lab/testkit/clitest"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/natstest"
)

// A company runs the two services of testdata/shop, on a cluster of three NATS servers.
type company struct {
	deployment
	cluster      *natstest.Nodes
	shop, bank   *site
	holdFile     string
	serveFlags   []string
	serviceFlags []string
	started      []*deployed
}

// A site is one service with its own Postgres server. It has two processes of the service, and two of `jetmesh serve`.
type site struct {
	name, database   string
	postgres         *postgres.Server
	adminAddresses   [2]string
	relays, services [2]*deployed
}

func (s *site) url() string { return s.postgres.URL(s.database) }

// newCompany starts the servers, and prepares them with a release.
func newCompany(t *testing.T, r release) *company {
	c := &company{deployment: deployment{t: t}, cluster: natstest.Cluster(t), holdFile: filepath.Join(t.TempDir(), "hold")}
	c.shop = c.newSite("shop", `create table orders (
		id serial primary key, is_sent bool default false, status text default '', started_by text, ended_by text)`)
	c.bank = c.newSite("bank", `create table payments (id int); create table points (id int, given_by text, attempt int)`)
	c.holdAbove(0)
	c.migrate(r)
	return c
}

func (c *company) newSite(name, tables string) *site {
	s := &site{name: name, database: name, postgres: startPostgres(c.t)}
	for i := range s.adminAddresses {
		s.adminAddresses[i] = fmt.Sprint("127.0.0.1:", freeport.Take())
	}
	c.postgresTool("psql", "-c", "create database "+name, s.postgres.URL("postgres"))
	c.postgresTool("psql", "-c", tables, s.url())
	return s
}

// startPostgres starts a server with a system identifier of its own. Those of pgtest all come from one image.
func startPostgres(t *testing.T) *postgres.Server {
	dir := clitest.Must(os.MkdirTemp("", "jetmesh-pgtest-"))(t)
	t.Cleanup(func() { os.RemoveAll(dir) })
	s := clitest.Must(postgres.Start(t.Context(), postgres.Config{Dir: dir, Durable: true}))(t)
	t.Cleanup(func() { s.Stop() })
	return s
}

func (c *company) sites() []*site { return []*site{c.shop, c.bank} }

func (c *company) environ(s *site) []string {
	return []string{"JETMESH_DATABASE_URL=" + s.url(), "JETMESH_NATS_URL=" + c.cluster.URL()}
}

func (c *company) postgresTool(name string, args ...string) {
	c.t.Helper()
	bin := clitest.Must(postgres.FindBinaries())(c.t)
	execute(c.t, "", append([]string{filepath.Join(bin, name)}, args...)...)
}

// jetmesh runs a command of a release for a site, and returns its output and its exit code.
func (c *company) jetmesh(r release, s *site, args ...string) (string, int) {
	p := c.start(r, "jetmesh", c.environ(s), args...)
	<-p.ended
	return p.log.String(), p.cmd.ProcessState.ExitCode()
}

func (c *company) mustRun(r release, s *site, args ...string) {
	c.t.Helper()
	if out, code := c.jetmesh(r, s, args...); code != exitOK {
		c.t.Fatalf("%v of %s exited with %d:\n%s", args, r.name, code, out)
	}
}

func (c *company) migrate(r release) {
	c.t.Helper()
	for _, s := range c.sites() {
		c.mustRun(r, s, "migrate", "up")
	}
	c.mustRun(r, c.shop, "topology", "apply", "--replicas", "3")
}

// holdAbove lets the held orders up to an id go on. The services read the file at any time, so it is replaced whole.
func (c *company) holdAbove(id int) {
	c.t.Helper()
	clitest.WriteFile(c.t, c.holdFile+".new", []byte(strconv.Itoa(id)))
	if err := os.Rename(c.holdFile+".new", c.holdFile); err != nil {
		c.t.Fatal(err)
	}
}

// deploy replaces a site's processes one at a time, the relays first.
func (c *company) deploy(r release, s *site) {
	c.t.Helper()
	for i, address := range s.adminAddresses {
		args := append([]string{"serve", "--roles", "relay,admin", "--admin-listen", address}, c.serveFlags...)
		c.replace(&s.relays[i], r, s, "jetmesh", args, "serve: ready")
	}
	for i := range s.services {
		args := append([]string{"-hold", c.holdFile}, c.serviceFlags...)
		c.replace(&s.services[i], r, s, "shop", append(args, s.name), "shop: ready")
	}
}

// roll deploys a release everywhere, and lets it finish the orders that were held under the one before.
func (c *company) roll(r release) {
	c.t.Helper()
	c.t.Log("roll to", r.name)
	before := c.lastOrder()
	for _, s := range c.sites() {
		c.mustRun(r, s, "migrate", "validate")
		c.deploy(r, s)
	}
	c.awaitOrders(20)

	c.holdAbove(before)
	open := fmt.Sprintf(`select count(*) from orders where id <= %d and status = ''`, before)
	orders := c.number(c.shop, fmt.Sprintf(`select count(*) from orders where id <= %d`, before))
	points := fmt.Sprintf(`select count(*) from points where id <= %d`, before)
	meshtest.Await(c.t, "the held orders of the last release to end", func() bool {
		return c.number(c.shop, open) == 0 && c.number(c.bank, points) >= orders
	})
}

func (c *company) requireFlowsWent(from, to release) {
	c.t.Helper()
	query := fmt.Sprintf(`select count(*) from orders where id %% 5 = 0 and started_by = '%s' and ended_by = '%s'`, from.name, to.name)
	if c.number(c.shop, query) == 0 {
		c.t.Errorf("no open flow went from %s to %s", from.name, to.name)
	}
}

func (c *company) replace(p **deployed, r release, s *site, program string, args []string, ready string) {
	c.t.Helper()
	if *p != nil {
		c.stop(*p)
	}
	next := c.start(r, program, c.environ(s), args...)
	c.started = append(c.started, next)
	*p = next
	meshtest.Await(c.t, program+" of "+r.name+" to be ready or to end", func() bool { return next.log.Has(ready) || len(next.ended) > 0 })
	if len(next.ended) > 0 {
		c.t.Fatalf("%s of %s ended:\n%s", program, r.name, next.log.String())
	}
}

func (c *company) stopSite(s *site) {
	c.t.Helper()
	for i := range s.services {
		c.stop(s.services[i])
		c.stop(s.relays[i])
		s.services[i] = nil
		s.relays[i] = nil
	}
}

// value returns the result of a query as text. It connects each time, since tests restart and replace the database.
func (c *company) value(s *site, query string) (v string) {
	c.t.Helper()
	conn := clitest.Must(pgx.Connect(c.t.Context(), s.url()))(c.t)
	defer conn.Close(context.Background())
	if err := conn.QueryRow(c.t.Context(), `select coalesce((`+query+`)::text, '')`).Scan(&v); err != nil {
		c.t.Fatal(err)
	}
	return v
}

func (c *company) number(s *site, query string) int {
	c.t.Helper()
	return clitest.Must(strconv.Atoi(c.value(s, query)))(c.t)
}

func (c *company) lastOrder() int { return c.number(c.shop, `select coalesce(max(id), 0) from orders`) }

// awaitOrders waits until some orders that are taken from now on have ended.
func (c *company) awaitOrders(n int) {
	c.t.Helper()
	ended := fmt.Sprintf(`select count(*) from orders where id > %d and status <> ''`, c.lastOrder())
	meshtest.Await(c.t, "new orders to end", func() bool { return c.number(c.shop, ended) >= n })
}

// closeBooks ends the sale, lets all orders go on, and checks that each has had its effects exactly once.
func (c *company) closeBooks(r release) {
	c.t.Helper()
	c.serviceFlags = append(c.serviceFlags, "-closed")
	c.deploy(r, c.shop)
	c.holdAbove(c.lastOrder())
	meshtest.Await(c.t, "all orders to end and all events to be handled", func() bool {
		const open = `select count(*) from mesh.outbox where status <> 'dispatched'`
		return c.number(c.shop, `select count(*) from orders where status = ''`)+c.number(c.shop, open)+c.number(c.bank, open) == 0
	})

	const ids = `select string_agg(id::text, ' ' order by id) from `
	if wrong := c.value(c.shop, ids+`orders where status <> case when id % 11 = 0 then 'refused' else 'shipped' end`); wrong != "" {
		c.t.Errorf("these orders ended wrongly or twice: %s", wrong)
	}
	for table, orders := range map[string]string{"points": "orders", "payments": "orders where status = 'shipped'"} {
		got, want := c.value(c.bank, ids+table), c.value(c.shop, ids+orders)
		if got != want {
			c.t.Errorf("the bank has %s for\n%s\nwant\n%s", table, got, want)
		}
		c.t.Logf("%d %s", len(strings.Fields(got)), table)
	}
}
