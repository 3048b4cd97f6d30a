package postgres

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/url"
	"path/filepath"
	"strconv"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/gofrs/flock"
	"github.com/rs/zerolog"
)

// Config configures a server. Only Dir is required.
type Config struct {
	// Dir is the server's folder. It is created if it is missing, and an existing cluster in it is reused.
	Dir string
	// Durable leaves fsync, synchronous_commit and full_page_writes on. By default all three are off, which is several
	// times faster, but Kill then loses the commits of the last half second, and a machine crash may lose the cluster.
	Durable bool
	// Port is the TCP port on 127.0.0.1. The default, 0, picks a free port.
	Port int
	// Settings are further server parameters by name, as in postgresql.conf.
	Settings map[string]string
	// Logger receives one line when the server is ready and one when it has stopped. The server's own log is
	// Dir/postgres.log. Default: no logging.
	Logger zerolog.Logger
}

// Server is a running PostgreSQL. Its methods may be called concurrently.
type Server struct {
	cfg     Config
	cluster cluster
	mu      sync.Mutex // serializes Start, Stop, Kill and Restart
	lock    *flock.Flock
	port    atomic.Int64
	proc    atomic.Pointer[process]

	stopTimeout time.Duration // wait after SIGINT before sending SIGQUIT
	quitTimeout time.Duration // wait after SIGQUIT before SIGKILL; also the wait for children to exit
}

// Start runs a server and returns once it accepts connections. A new cluster takes about a second; crash recovery takes
// longer the more WAL there is. Canceling ctx aborts the start, but has no effect afterwards. The caller must call
// Stop, even if the server has exited by itself.
//
// Errors name the remedy for missing binaries (ErrNoBinaries), a folder in use by another process, a cluster of another
// major version, a folder that the server's user may not enter, and a port that is taken.
func Start(ctx context.Context, cfg Config) (*Server, error) {
	s := &Server{cfg: cfg, stopTimeout: 30 * time.Second, quitTimeout: 10 * time.Second}
	if err := s.start(ctx); err != nil {
		if errors.Is(err, ErrNoBinaries) {
			return nil, err
		}
		return nil, fmt.Errorf("postgres: %w", err)
	}
	return s, nil
}

func (s *Server) start(ctx context.Context) error {
	if err := supported(); err != nil {
		return err
	}
	if s.cfg.Dir == "" {
		return errors.New("no Dir in the Config")
	}
	if s.cfg.Port < 0 || s.cfg.Port > 65535 {
		return fmt.Errorf("port %d in the Config is not between 0 and 65535", s.cfg.Port)
	}
	dir, err := filepath.Abs(s.cfg.Dir)
	if err != nil {
		return err
	}
	s.cluster.dir = dir
	if s.cluster.owner, err = findOwner(); err != nil {
		return err
	}
	if err := s.cluster.owner.makeDir(dir); err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.lock = flock.New(s.cluster.path("lock"))
	if err := s.takeLock(); err != nil {
		return err
	}
	if err = s.cluster.waitUnused(ctx); err == nil {
		if err = s.cluster.open(ctx, s.cfg.Durable); err == nil {
			err = s.launch(ctx)
		}
	}
	if err != nil {
		return errors.Join(err, s.lock.Unlock())
	}
	return nil
}

func (s *Server) takeLock() error {
	locked, err := s.lock.TryLock()
	if err != nil {
		return fmt.Errorf("lock %s: %w", s.cluster.dir, err)
	}
	if !locked {
		return fmt.Errorf("%s is in use: another process runs a server there", s.cluster.dir)
	}
	return nil
}

// URL returns the URL of a database. It contains the superuser's password, so treat it as a secret.
func (s *Server) URL(database string) string {
	u := url.URL{
		Scheme:   "postgres",
		User:     url.UserPassword(superuser, s.cluster.password),
		Host:     address(s.Port()),
		Path:     "/" + database,
		RawQuery: "sslmode=disable",
	}
	return u.String()
}

// Port returns the TCP port, which stays the same across Restart.
func (s *Server) Port() int { return int(s.port.Load()) }

// Pid returns the process id of the server's first process, the postmaster.
func (s *Server) Pid() int { return s.proc.Load().pid() }

// Done returns a channel that is closed when the server exits for any reason. After Restart, Done returns a new
// channel.
func (s *Server) Done() <-chan struct{} { return s.proc.Load().done }

// Err returns nil while the server is running, and after Stop or Kill. If the server exited by itself, the error has
// its exit status and the last lines of its log.
func (s *Server) Err() error {
	p := s.proc.Load()
	select {
	case <-p.done:
		if !p.stopRequested.Load() {
			return fmt.Errorf("postgres: %w", p.failure())
		}
	default:
	}
	return nil
}

// Stop shuts the server down: clients are disconnected, and committed data is kept. It returns when all of the server's
// processes have exited, after 40 seconds at most. An error means that the shutdown had to be forced. Further calls do
// nothing.
func (s *Server) Stop() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.lock.Locked() {
		return nil
	}
	if err := errors.Join(s.stop(), s.lock.Unlock()); err != nil {
		return fmt.Errorf("postgres: stop: %w", err)
	}
	s.cfg.Logger.Info().Str("dir", s.cluster.dir).Msg("postgres stopped")
	return nil
}

// Kill simulates a crash by sending SIGKILL to all of the server's processes. With Durable, committed data survives.
// Start and Restart work afterwards.
func (s *Server) Kill() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.lock.Locked() {
		return nil
	}
	if err := errors.Join(s.kill(), s.lock.Unlock()); err != nil {
		return fmt.Errorf("postgres: kill: %w", err)
	}
	return nil
}

// Restart stops the server if it runs, and starts it again on the same port, so that
// URLs stay valid. After an error the server is stopped.
func (s *Server) Restart(ctx context.Context) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	err := s.stop()
	if err == nil && !s.lock.Locked() {
		err = s.takeLock()
	}
	if err == nil {
		err = s.launch(ctx)
	}
	if err != nil {
		return fmt.Errorf("postgres: restart: %w", errors.Join(err, s.lock.Unlock()))
	}
	return nil
}

// stop ends the current process, escalating from SIGINT to SIGQUIT to SIGKILL.
func (s *Server) stop() error {
	p := s.proc.Load()
	p.stopRequested.Store(true)
	for _, step := range []struct {
		signal syscall.Signal
		within time.Duration
	}{{syscall.SIGINT, s.stopTimeout}, {syscall.SIGQUIT, s.quitTimeout}} {
		p.signal(step.signal)
		select {
		case <-p.done:
			if step.signal == syscall.SIGQUIT {
				return fmt.Errorf("no shutdown within %s: the server was made to quit and will recover at the next start", s.stopTimeout)
			}
			return s.waitGone()
		case <-time.After(step.within):
		}
	}
	return errors.Join(fmt.Errorf("no shutdown within %s: the server was killed and will recover at the next start",
		s.stopTimeout+s.quitTimeout), s.kill())
}

func (s *Server) kill() error {
	p := s.proc.Load()
	p.stopRequested.Store(true)
	select {
	case <-p.done:
	default:
		killWithChildren(p.cmd.Process)
		<-p.done
	}
	return s.waitGone()
}

// waitGone waits until no process of the server is left. Children exit by themselves when they notice that their
// postmaster has died.
func (s *Server) waitGone() error {
	ctx, cancel := context.WithTimeout(context.Background(), s.quitTimeout)
	defer cancel()
	return s.cluster.waitUnused(ctx)
}

func address(port int) string { return net.JoinHostPort("127.0.0.1", strconv.Itoa(port)) }
