package embedded_test

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/rs/zerolog"

	"jetmesh/admin/embedded"
	"jetmesh/internal/lab/testkit/leaktest"
	"jetmesh/internal/lab/testkit/logtest"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// With these variables the test binary runs an instance, which a test can kill.
const childDatabase, childDir = "EMBEDDED_TEST_DATABASE", "EMBEDDED_TEST_DIR"

func TestMain(m *testing.M) {
	if url := os.Getenv(childDatabase); url != "" {
		ctx, stop := context.WithCancel(context.Background())
		go func() { _, _ = io.Copy(io.Discard, os.Stdin); stop() }() // ends with the test
		db, err := pgxpool.New(ctx, url)
		if err == nil {
			err = embedded.Run(ctx, embedded.Config{DB: db, Dir: os.Getenv(childDir), ConsoleListen: "none", Subscriptions: orders(nil)})
		}
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	os.Exit(leaktest.Run(func() int { return pgtest.Run(m) }))
}

// orders returns a subscription whose handler returns err.
func orders(err error) []mesh.Subscription {
	return []mesh.Subscription{meshtest.Unordered(mesh.Handle(mesh.RawRoute("orders", mesh.AnyType), func(context.Context, mesh.Delivery[[]byte]) error { return err }))}
}

// A site is a database with the log of all its instances.
type site struct {
	*meshtest.Env
	t   *testing.T
	log *logtest.Log
}

func newSite(t *testing.T, pool *pgxpool.Pool) *site {
	s := &site{Env: meshtest.WithPool(t, pool), t: t, log: new(logtest.Log)}
	t.Cleanup(func() {
		if t.Failed() {
			t.Log(s.log)
		}
	})
	return s
}

type instance struct {
	*embedded.Server
	site      *site
	name, dir string
	stop      func()
}

// prepare returns an instance that does not run yet. Zero fields of cfg get values for a test.
func (s *site) prepare(name string, cfg embedded.Config) *instance {
	s.t.Helper()
	if cfg.DB == nil {
		cfg.DB = s.Pool
	}
	if cfg.Dir == "" {
		cfg.Dir = s.t.TempDir()
	}
	if cfg.Subscriptions == nil {
		cfg.Subscriptions = orders(nil)
	}
	cfg.ConsoleListen = "127.0.0.1:0"
	cfg.Logger = zerolog.New(s.log).Level(zerolog.InfoLevel).With().Str("name", name).Logger()
	server, err := embedded.New(cfg)
	if err != nil {
		s.t.Fatal(err)
	}
	return &instance{Server: server, site: s, name: name, dir: cfg.Dir}
}

func (s *site) start(name string, cfg embedded.Config) *instance { return s.prepare(name, cfg).start() }

func (i *instance) start() *instance {
	i.stop = i.site.Run(i.name, i.Run)
	return i
}

func (i *instance) get(path string) *httptest.ResponseRecorder {
	res := httptest.NewRecorder()
	i.Handler().ServeHTTP(res, httptest.NewRequest("GET", path, nil))
	return res
}

func (i *instance) awaitReadyz(status int, text string) *instance {
	i.site.t.Helper()
	last := ""
	meshtest.Await(i.site.t, fmt.Sprintf("/readyz of %s to be %d with %q", i.name, status, text), func() bool {
		res := i.get("/readyz")
		if body := res.Body.String(); body != last {
			last = body
			fmt.Fprintf(i.site.log, "/readyz of %s: %d %q\n", i.name, res.Code, body)
		}
		return res.Code == status && strings.Contains(last, text)
	})
	return i
}

func (i *instance) awaitActive() *instance { return i.awaitReadyz(200, "ready\nactive\n") }

func (i *instance) logged(message string) bool { return i.site.log.Has(`"name":"`+i.name+`"`, message) }

func (i *instance) read(file string) string {
	i.site.t.Helper()
	text, err := os.ReadFile(filepath.Join(i.dir, file))
	if err != nil {
		i.site.t.Fatal(err)
	}
	return strings.TrimSpace(string(text))
}

// variable returns a value of the file env.
func (i *instance) variable(name string) string {
	i.site.t.Helper()
	found := regexp.MustCompile(`export ` + name + `='(.*)'`).FindStringSubmatch(i.read("env"))
	if found == nil {
		i.site.t.Fatalf("the file env has no %s", name)
	}
	return found[1]
}

// console returns the status of a request to the instance's console.
func (i *instance) console(path, token string) int {
	t := i.site.t
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), "GET", i.variable("JETMESH_ADMIN_URL")+path, nil)
	if err != nil {
		t.Fatal(err)
	}
	req.Close = true
	if token != "" {
		req.Header.Set("Authorization", "Bearer "+token)
	}
	res, err := http.DefaultClient.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	res.Body.Close()
	return res.StatusCode
}

const eventsPath = "/api/v1/admin/outbox/events"

func (s *site) write() string { return s.Write(meshtest.Event("orders"))[0].Row.ID }

func (s *site) publish(id string) {
	s.t.Helper()
	err := pgx.BeginFunc(s.Context(), s.Pool, func(tx pgx.Tx) error {
		_, err := outbox.New(s.Pool).Publish(s.Context(), tx, OrderPlaced.New(id, Order{Cents: 1}))
		return err
	})
	if err != nil {
		s.t.Fatal(err)
	}
}

// checkOneServerAtATime fails if the log shows a NATS server that started while another ran.
func (s *site) checkOneServerAtATime() {
	s.t.Helper()
	running := 0
	for line := range strings.Lines(s.log.String()) {
		running += strings.Count(line, `"nats ready"`) - strings.Count(line, `"nats stopped"`)
		if running > 1 {
			s.t.Errorf("%d NATS servers run, want 1, at %s", running, line)
		}
	}
}
