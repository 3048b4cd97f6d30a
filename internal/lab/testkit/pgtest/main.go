package pgtest

import (
	"context"
	"errors"
	"fmt"
	"os"
	"sync"
	"testing"
	"time"

	"jetmesh/internal/devserver/postgres"
)

const urlVariable = "JETMESH_TEST_DATABASE_URL"

// Run is for TestMain: it runs the tests, removes what they used, and returns the exit code.
func Run(m *testing.M) (code int) {
	running.Store(true)
	code = m.Run()
	running.Store(false)
	if err := shared.close(); err != nil {
		fmt.Fprintln(os.Stderr, "pgtest:", err)
		code = max(code, 1)
	}
	return code
}

// testServer is the server that holds this process's test databases.
type testServer struct {
	mu        sync.Mutex
	opened    bool
	err       error // the result of open, returned to every test
	server    *postgres.Server
	dir       string
	admin     *admin
	templates map[string]*templateDB
}

// settings make connections cheap, since tests open tens of thousands.
var settings = map[string]string{
	"max_connections":          "300",
	"shared_preload_libraries": "plpgsql", // otherwise each connection loads it
}

// timeout bounds a test's wait for the server, on a busy machine.
const timeout = 100 * time.Second

// open starts a private server, or connects to the one in JETMESH_TEST_DATABASE_URL. The caller must hold mu.
func (h *testServer) open() error {
	if h.opened {
		return h.err
	}
	h.opened = true
	h.err = func() error {
		url := os.Getenv(urlVariable)
		if url == "" {
			var err error
			if h.dir, err = os.MkdirTemp("", "jetmesh-pgtest-"); err != nil {
				return err
			}
			ctx, cancel := context.WithTimeout(context.Background(), timeout)
			defer cancel()
			if err := postgres.Prepare(ctx, h.dir); err != nil {
				return err
			}
			h.server, err = postgres.Start(ctx, postgres.Config{
				Dir:      h.dir,
				Settings: settings,
			})
			if err != nil {
				return err
			}
			url = h.server.URL("postgres")
		}
		var err error
		h.admin, err = newAdmin(url)
		return err
	}()
	return h.err
}

func (h *testServer) close() error {
	h.mu.Lock()
	defer h.mu.Unlock()
	var errs []error
	if h.admin != nil {
		if h.server == nil { // an external server: leave nothing behind
			for _, s := range h.templates {
				errs = append(errs, h.admin.drop(s.name))
			}
		}
		errs = append(errs, h.admin.close())
	}
	if h.server != nil {
		errs = append(errs, h.server.Stop())
	}
	if h.dir != "" {
		errs = append(errs, os.RemoveAll(h.dir))
	}
	return errors.Join(errs...)
}
