package pgtest

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"

	"jetmesh/internal/lab/testkit/tier"
)

var (
	shared  testServer
	running atomic.Bool // Run is in progress, and will clean up
)

// templateDB is a database that test databases are copied from.
type templateDB struct {
	name string
	err  error
}

// URL creates a database for this test and returns its URL. When the test ends, the database is dropped and its
// connections are closed. Parallel tests may call URL.
//
// The database is a copy of a template database, which the function template fills once per process; nil means an empty
// database. Template functions are identified by their code pointer, so all closures of one function literal count as
// the same template.
func URL(tb testing.TB, template func(ctx context.Context, url string) error) string {
	tb.Helper()
	tier.UseServer(tb)
	mustBeRunning(tb)
	url, drop, err := shared.clone(template)
	if err != nil {
		tb.Fatalf("pgtest: %v", err)
	}
	tb.Cleanup(func() {
		if err := drop(); err != nil {
			tb.Errorf("pgtest: %v", err)
		}
	})
	return url
}

func mustBeRunning(tb testing.TB) {
	tb.Helper()
	if !running.Load() {
		tb.Fatal("pgtest: the package needs: func TestMain(m *testing.M) { os.Exit(pgtest.Run(m)) }")
	}
}

// Clone is like URL for an example, which has no testing.TB. The caller must call drop.
func Clone(template func(ctx context.Context, url string) error) (url string, drop func() error, err error) {
	return shared.clone(template)
}

// poolSize is fixed because pgx's default depends on the number of CPUs, so that a test could run out of connections on
// small machines only.
const poolSize = 16

// Pool is like URL, but returns a pool of at most 16 connections, which is closed when the test ends.
func Pool(tb testing.TB, template func(ctx context.Context, url string) error) *pgxpool.Pool {
	tb.Helper()
	cfg, err := pgxpool.ParseConfig(URL(tb, template))
	if err != nil {
		tb.Fatalf("pgtest: %v", err)
	}
	return Open(tb, cfg)
}

// Open opens a pool like that of [Pool] from a configuration.
func Open(tb testing.TB, cfg *pgxpool.Config) *pgxpool.Pool {
	tb.Helper()
	cfg.MaxConns = poolSize
	pool, err := pgxpool.NewWithConfig(context.Background(), cfg)
	if err != nil {
		tb.Fatalf("pgtest: %v", err)
	}
	tb.Cleanup(func() {
		closed := make(chan struct{})
		go func() {
			pool.Close()
			close(closed)
		}()
		select {
		case <-closed:
		case <-time.After(timeout):
			tb.Errorf("pgtest: the test did not release %d connections of its pool", pool.Stat().AcquiredConns())
		}
	})
	return pool
}

// clone copies the template's database. Copies are made one at a time, since the server copies files.
func (h *testServer) clone(template func(context.Context, string) error) (url string, drop func() error, err error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if err := h.open(); err != nil {
		return "", nil, err
	}
	from := "template0"
	if template != nil {
		s := h.templateFor(template)
		if s.err != nil {
			return "", nil, fmt.Errorf("template: %w", s.err)
		}
		from = s.name
	}
	name, err := h.admin.create(from)
	if err != nil {
		return "", nil, err
	}
	return h.admin.url(name), func() error {
		h.mu.Lock()
		defer h.mu.Unlock()
		return h.admin.drop(name)
	}, nil
}

// templateFor returns the template's database, and creates and fills it on first use.
func (h *testServer) templateFor(steps ...func(context.Context, string) error) *templateDB {
	var key string
	for _, step := range steps {
		key += fmt.Sprintln(reflect.ValueOf(step).Pointer())
	}
	if s, ok := h.templates[key]; ok {
		return s
	}
	s := new(templateDB)
	if h.templates == nil {
		h.templates = make(map[string]*templateDB)
	}
	h.templates[key] = s
	s.name, s.err = h.admin.create("template0")
	if s.err != nil {
		return s
	}
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	for _, step := range steps {
		s.err = errors.New("it did not return") // remains if step exits the goroutine, as t.Fatal does
		s.err = step(ctx, h.admin.url(s.name))
		if s.err != nil {
			return s
		}
	}
	s.err = h.admin.seal(s.name)
	return s
}
