//go:build full

package deployments

import (
	"context"
	"fmt"
	"os/exec"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/jackc/pgx/v5/pgxpool"

	"jetmesh/internal/lab/testkit/clitest"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/natstest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// relays starts processes that serve one outbox and returns the one that works.
type relays struct {
	t    *testing.T
	pool *pgxpool.Pool
	url  string
	all  map[int]*exec.Cmd // by process id
}

func (r *relays) start() {
	r.t.Helper()
	cmd := exec.Command(clitest.Program(r.t), "serve", "--log-level", "error", "--max-bytes", fmt.Sprint(256<<20))
	cmd.Env = append(clitest.CleanEnv(), "JETMESH_DATABASE_URL="+r.pool.Config().ConnString(), "JETMESH_NATS_URL="+r.url)
	if lines := startProcess(r.t, cmd); !lines.Scan() || !strings.Contains(lines.Text(), "ready") {
		r.t.Fatalf("serve says %q", lines.Text())
	}
	r.all[cmd.Process.Pid] = cmd
}

// active waits for a holder of the lease other than the given one.
func (r *relays) active(not *exec.Cmd) *exec.Cmd {
	r.t.Helper()
	var found *exec.Cmd
	meshtest.Await(r.t, "a relay to work", func() bool {
		var holder string
		err := r.pool.QueryRow(r.t.Context(), `select coalesce(lease_holder, '') from mesh.meta where lease_until > clock_timestamp()`).Scan(&holder)
		if err != nil {
			return false
		}
		for pid, cmd := range r.all {
			if strings.Contains(holder, fmt.Sprintf("-%d-", pid)) && cmd != not {
				found = cmd
			}
		}
		return found != nil
	})
	return found
}

// Two relays, each killed or stopped in turn while events are written: another takes over, and one that stood still
// past its lease and comes back disturbs nothing.
func TestRelaysTakeOverFromKilledAndStoppedOnes(t *testing.T) {
	t.Parallel()
	pool := pgtest.Pool(t, meshtest.Migrate)
	server := natstest.Child(t)
	nc, err := mesh.Connect(server.URL())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(nc.Close)
	env := meshtest.On(t, pool, nc)
	r := &relays{t: t, pool: pool, url: server.URL(), all: map[int]*exec.Cmd{}}
	r.start()
	r.start()

	var mu sync.Mutex
	handled := map[string]int{}
	env.Handle(mesh.Handle(mesh.RawRoute("orders", mesh.AnyType), func(_ context.Context, d mesh.Delivery[[]byte]) error {
		mu.Lock()
		defer mu.Unlock()
		handled[d.ID]++
		return nil
	}))
	written := 0
	write := func(n int) {
		t.Helper()
		for range n {
			env.Write(meshtest.Event("orders"))
		}
		written += n
	}
	write(20)
	env.AwaitCount(outbox.StatusDispatched, written)

	killed := r.active(nil)
	if err := killed.Process.Kill(); err != nil {
		t.Fatal(err)
	}
	delete(r.all, killed.Process.Pid)
	write(20)
	env.AwaitCount(outbox.StatusDispatched, written)

	r.start()
	zombie := r.active(nil)
	if err := zombie.Process.Signal(syscall.SIGSTOP); err != nil {
		t.Fatal(err)
	}
	write(20)
	env.AwaitCount(outbox.StatusDispatched, written)
	successor := r.active(zombie)
	if err := zombie.Process.Signal(syscall.SIGCONT); err != nil {
		t.Fatal(err)
	}
	write(20)
	env.AwaitCount(outbox.StatusDispatched, written)
	if now := r.active(zombie); now != successor {
		t.Error("the lease went back to the process that had stood still")
	}
	mu.Lock()
	defer mu.Unlock()
	for id, n := range handled {
		if n > 1 {
			t.Errorf("event %s was handled %d times", id, n)
		}
	}
	if len(handled) != written {
		t.Errorf("%d of %d events were handled", len(handled), written)
	}
}
