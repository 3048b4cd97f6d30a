package internal

import (
	"regexp"
	"slices"
	"testing"

	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/nats-io/nats.go"
	"github.com/prometheus/client_golang/prometheus"

	"jetmesh/admin"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/saga"
	"jetmesh/saga/command"
	"jetmesh/webhook"
)

// metrics are the names of all that there are, sorted.
func metrics(t *testing.T) (names []string) {
	t.Helper()
	m, err := mesh.New(new(nats.Conn), mesh.Config{})
	if err != nil {
		t.Fatal(err)
	}
	pool, err := pgxpool.New(t.Context(), "host=127.0.0.1 port=1") // nobody asks it
	if err != nil {
		t.Fatal(err)
	}
	defer pool.Close()
	relay, err := outbox.NewRelay(pool, m, outbox.RelayConfig{})
	if err != nil {
		t.Fatal(err)
	}
	a, err := admin.New(admin.Config{DB: pool, Mesh: m})
	if err != nil {
		t.Fatal(err)
	}
	commands := command.NewExecutor(m, command.ExecutorConfig{})
	app, err := saga.New(saga.Config{Pool: pool})
	if err != nil {
		t.Fatal(err)
	}
	undo, err := saga.NewRelay(saga.RelayConfig{Pool: pool})
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []prometheus.Collector{m.Collector(), relay.Collector(), commands.Collector(), a.Collector(), app.Collector(), undo.Collector(), webhook.NewMetrics()} {
		descs := make(chan *prometheus.Desc, 1000)
		c.Describe(descs)
		close(descs)
		for d := range descs {
			name := regexp.MustCompile(`fqName: "([^"]*)"`).FindStringSubmatch(d.String())[1]
			if !slices.Contains(names, name) {
				names = append(names, name)
			}
		}
	}
	slices.Sort(names)
	return names
}

// The page lists each metric that there is, once, and none that there is not.
func TestPageNamesEveryMetric(t *testing.T) {
	are := metrics(t)
	page := manual(t)
	var named []string
	for _, row := range regexp.MustCompile("(?m)^\\| `(jetmesh_[a-z_]+)`").FindAllSubmatch(page, -1) {
		named = append(named, string(row[1]))
	}
	slices.Sort(named)
	if !slices.Equal(are, named) {
		t.Errorf("there are  %v\nthe page names %v", are, named)
	}
}
