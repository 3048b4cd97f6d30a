package natsd

import (
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/gofrs/flock"
	"github.com/nats-io/nats-server/v2/server"
	"github.com/rs/zerolog"
)

// Config configures a server. Only StoreDir is required. JetStream is always enabled.
type Config struct {
	// ConfigText is the content of a NATS configuration file; $NAMES in it are read from the environment. Its store
	// folder, log, signal and monitoring settings are ignored. Default: no users, and the server's own limits.
	ConfigText []byte
	// ConfigFile is read in place of ConfigText; includes are relative to it.
	ConfigFile string
	// Open removes the configured users, so that any client may do anything. It is for benchmarks and tests.
	Open bool
	// RandomPasswords says that the program generated the passwords. The server then does not warn that they are plain.
	RandomPasswords bool
	// StoreDir is JetStream's folder. It is created if it is missing.
	StoreDir string
	// Host is the address to listen on. Default: from ConfigText, else 127.0.0.1.
	Host string
	// Port is the port to listen on; -1 picks a free port. Default: from ConfigText, else 4222.
	Port int
	// MonitorPort is the port of the monitoring endpoints, on 127.0.0.1. Default: none.
	MonitorPort int
	// DontListen disables the network listener, so that clients can connect only through Conn.
	DontListen bool
	// ServerName must be unique in a cluster and stable across restarts. Default: from ConfigText, else random.
	ServerName string
	// Cluster is the cluster to join. Default: from ConfigText, else none.
	Cluster Cluster
	// SyncAlways flushes every message to disk before it is acked. Default: from ConfigText, else a flush every two
	// minutes.
	SyncAlways bool
	// MaxStore bounds JetStream's files, in bytes. Default: from ConfigText, else a share of the free disk space.
	MaxStore int64
	// Logger receives a line when the server is ready and when it has stopped, the server's warnings and errors, and
	// its other messages at debug level. Default: no logging.
	Logger zerolog.Logger
}

// Server is a running NATS server in this process.
type Server struct {
	srv  *server.Server
	lock *flock.Flock
	log  zerolog.Logger
	stop sync.Once
	err  error // the result of the first Stop
}

// Start runs a server and returns when it is ready: at once for an empty store, and after about a second per million
// stored messages otherwise. The caller must call Stop.
//
// Start fails if another process uses the store folder, the port is taken, or the configuration is invalid.
func Start(cfg Config) (*Server, error) {
	s, err := start(cfg)
	if err != nil {
		return nil, fmt.Errorf("natsd: %w", err)
	}
	return s, nil
}

func start(cfg Config) (*Server, error) {
	opts, err := options(cfg)
	if err != nil {
		return nil, err
	}
	// Keep the parent folders traversable: other users, such as that of a private Postgres, may have folders below
	// them.
	err = os.MkdirAll(filepath.Dir(opts.StoreDir), 0o711)
	if err == nil {
		err = os.MkdirAll(opts.StoreDir, 0o700)
	}
	if err != nil {
		return nil, fmt.Errorf("store folder: %w", err)
	}
	lock := flock.New(filepath.Join(opts.StoreDir, ".jetmesh.lock"))
	locked, err := lock.TryLock()
	if err != nil {
		return nil, fmt.Errorf("lock the store folder: %w", err)
	}
	if !locked {
		return nil, fmt.Errorf("store folder %s is in use: another process runs a NATS server on it", opts.StoreDir)
	}
	srv, err := run(opts, &logger{to: cfg.Logger, randomPasswords: cfg.RandomPasswords})
	if err != nil {
		return nil, errors.Join(err, lock.Unlock())
	}
	s := &Server{srv: srv, lock: lock, log: cfg.Logger}
	s.log.Info().Str("url", s.URL()).Str("store", opts.StoreDir).Str("version", server.VERSION).Msg("nats ready")
	return s, nil
}

func options(cfg Config) (*server.Options, error) {
	opts := new(server.Options)
	read := func() error { return nil }
	if text := string(cfg.ConfigText); cfg.ConfigFile != "" {
		read = func() error { return opts.ProcessConfigFile(cfg.ConfigFile) }
	} else if strings.TrimSpace(text) != "" {
		read = func() error { return opts.ProcessConfigString(text) }
	}
	if err := read(); err != nil {
		parts, ok := err.(interface{ Errors() []error }) // Errors is empty if there are only warnings
		if !ok || len(parts.Errors()) > 0 {
			return nil, fmt.Errorf("configuration: %s", strings.TrimSpace(err.Error()))
		}
	}
	if cfg.Open {
		opts.Users = nil
		opts.Nkeys = nil
		opts.Username = ""
		opts.Password = ""
		opts.Authorization = ""
	}
	if err := checkPasswords(opts); err != nil {
		return nil, fmt.Errorf("configuration: %w", err)
	}
	if cfg.StoreDir == "" {
		return nil, errors.New("no StoreDir in the Config")
	}
	var err error
	if opts.StoreDir, err = filepath.Abs(cfg.StoreDir); err != nil {
		return nil, err
	}
	opts.JetStream = true
	opts.NoSigs, opts.NoLog = true, true
	// The configured monitoring port is replaced: several servers may share one configuration and machine.
	opts.HTTPHost = "127.0.0.1"
	opts.HTTPPort = cfg.MonitorPort
	opts.DontListen = cfg.DontListen
	if cfg.Host != "" {
		opts.Host = cfg.Host
	}
	if opts.Host == "" {
		opts.Host = "127.0.0.1" // the server's own default is all interfaces
	}
	if cfg.Port != 0 {
		opts.Port = cfg.Port
	}
	if opts.Port == 0 {
		opts.Port = server.DEFAULT_PORT
	}
	if cfg.SyncAlways {
		opts.SyncAlways = true
	}
	if cfg.ServerName != "" {
		opts.ServerName = cfg.ServerName
	}
	if err := cfg.Cluster.apply(opts); err != nil {
		return nil, err
	}
	if cfg.MaxStore != 0 {
		opts.JetStreamMaxStore = cfg.MaxStore
	}
	return opts, nil
}

// readyTimeout bounds the wait for the listeners. It is generous, since the store is already loaded by then.
const readyTimeout = 30 * time.Second

func run(opts *server.Options, log *logger) (*server.Server, error) {
	if !opts.DontListen && opts.Port > 0 { // test the port first: the server's own error is unclear
		address := net.JoinHostPort(opts.Host, strconv.Itoa(opts.Port))
		l, err := net.Listen("tcp", address)
		// Retry briefly: between fork and exec, a new child process holds a copy of a stopped server's listener.
		for tries := 0; err != nil && tries < 20; tries++ {
			time.Sleep(50 * time.Millisecond)
			l, err = net.Listen("tcp", address)
		}
		if err != nil {
			return nil, fmt.Errorf("cannot listen: %w (is another NATS server running? choose another port)", err)
		}
		l.Close()
	}
	srv, err := server.NewServer(opts)
	if err != nil {
		return nil, err
	}
	srv.SetLoggerV2(log, opts.Debug, opts.Trace, opts.TraceVerbose)
	srv.Start()
	for deadline := time.Now().Add(readyTimeout); ; {
		if err = log.failure(); err != nil {
			break
		}
		if srv.ReadyForConnections(50 * time.Millisecond) {
			if err = log.finishStartup(); err == nil {
				return srv, nil
			}
			break
		}
		if time.Now().After(deadline) {
			err = fmt.Errorf("not ready within %s", readyTimeout)
			break
		}
	}
	srv.Shutdown()
	srv.WaitForShutdown()
	return nil, err
}

// URL returns the address for clients on this machine, without credentials. It returns "" if DontListen is set.
func (s *Server) URL() string {
	addr, ok := s.srv.Addr().(*net.TCPAddr)
	if !ok {
		return ""
	}
	scheme, _, _ := strings.Cut(s.srv.ClientURL(), "://") // the scheme is "nats" or "tls"
	host := addr.IP.String()
	if addr.IP.IsUnspecified() {
		host = "127.0.0.1"
	}
	return scheme + "://" + net.JoinHostPort(host, strconv.Itoa(addr.Port))
}

// Stop shuts the server down and waits for it. Close clients first, or they will report an outage. Further calls do
// nothing.
func (s *Server) Stop() error {
	s.stop.Do(func() {
		s.srv.Shutdown()
		s.srv.WaitForShutdown()
		if err := s.lock.Unlock(); err != nil {
			s.err = fmt.Errorf("natsd: %w", err)
		}
		s.log.Info().Msg("nats stopped")
	})
	return s.err
}
