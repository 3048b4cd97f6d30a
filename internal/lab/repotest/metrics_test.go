package repotest

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/nats-io/nats.go"
	"github.com/prometheus/client_golang/prometheus"

	"jetmesh/admin"
	"jetmesh/internal/engine"
	"jetmesh/internal/lab/testkit/doctest"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/saga"
	"jetmesh/saga/command"
	"jetmesh/webhook"
)

type metric struct{ component, name, help, labels string }

// describeMetrics asks every collector for its metrics.
func describeMetrics(t *testing.T) (all []metric) {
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
	for _, c := range []struct {
		component string
		prometheus.Collector
	}{
		{"Relay", relay.Collector()}, {"Handlers", engine.Of(m).Collector()}, {"Compensation commands", commands.Collector()},
		{"Saga executor", app.Collector()}, {"Saga relay", undo.Collector()}, {"Webhooks", webhook.NewMetrics()}, {"Admin server", a.Collector()},
	} {
		descs := make(chan *prometheus.Desc, 1000)
		c.Describe(descs)
		close(descs)
		first := len(all)
		for d := range descs {
			part := descParts.FindStringSubmatch(d.String())
			help, err := strconv.Unquote(part[2])
			if err != nil {
				t.Fatal(err)
			}
			labels := strings.Trim(labelValue.ReplaceAllString(part[3], "")+","+part[4], ",")
			if !slices.ContainsFunc(all, func(m metric) bool { return m.name == part[1] }) {
				all = append(all, metric{c.component, part[1], help, strings.ReplaceAll(labels, ",", ", ")})
			}
		}
		slices.SortFunc(all[first:], func(a, b metric) int { return strings.Compare(a.name, b.name) })
	}
	return all
}

var (
	descParts  = regexp.MustCompile(`fqName: "(\w+)", help: ("(?:[^"\\]|\\.)*"),.* constLabels: \{(.*?)\}, variableLabels: \{(.*?)\}`)
	labelValue = regexp.MustCompile(`="[^"]*"`)
	histogram  = regexp.MustCompile(`_(duration|request|send|attempt)_seconds$|_handler_batch_size$`)
)

// kind goes by the name, since a description does not tell the type.
func (m metric) kind() string {
	switch {
	case strings.HasSuffix(m.name, "_total"):
		return "counter"
	case histogram.MatchString(m.name):
		return "histogram"
	default:
		return "gauge"
	}
}

// metrics returns the names of all metrics, sorted.
func metrics(t *testing.T) (names []string) {
	t.Helper()
	for _, m := range describeMetrics(t) {
		names = append(names, m.name)
	}
	slices.Sort(names)
	return names
}

func TestReferenceOfMetrics(t *testing.T) {
	var text strings.Builder
	component := ""
	for _, m := range describeMetrics(t) {
		if m.component != component {
			component = m.component
			fmt.Fprintf(&text, "\n## %s\n\n| metric | type | labels | meaning |\n|---|---|---|---|\n", component)
		}
		fmt.Fprintf(&text, "| `%s` | %s | %s | %s |\n", m.name, m.kind(), m.labels, doctest.Cell(m.help))
	}
	doctest.Generated(t, "../../../docs/reference/metrics.md", text.String())
}
