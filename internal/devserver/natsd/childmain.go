package natsd

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"

	"github.com/rs/zerolog"
)

// ChildVariable is the environment variable that makes MaybeChildMain run a server.
const ChildVariable = "JETMESH_NATSD_CHILD"

// readyPrefix starts the line that tells the parent that the child is ready.
const readyPrefix = "nats ready url="

// RunChild runs a server until ctx is canceled. It prints "nats ready url=<url>" to
// out once clients can connect. The arguments:
//
//	-store DIR     JetStream's folder; required
//	-port N        default 0: from the configuration, else 4222; -1: a free one
//	-config FILE   a NATS configuration file; default: no users, the server's limits
//	-open          drop the configuration's users: any client may do anything
//	-name NAME     the server's name; required in a cluster
//	-cluster NAME -cluster-port N -routes URL,URL
//	               the cluster to join; default: none
//	-monitor N     the port of the monitoring endpoints
//	-sync-always   flush every message to disk before it is acknowledged
func RunChild(ctx context.Context, args []string, out io.Writer, log zerolog.Logger) error {
	cfg := Config{Logger: log}
	var routes string
	flags := flag.NewFlagSet("nats-server", flag.ContinueOnError)
	flags.SetOutput(io.Discard) // print nothing: the caller gets the parse error
	flags.StringVar(&cfg.StoreDir, "store", "", "")
	flags.StringVar(&cfg.ConfigFile, "config", "", "")
	flags.BoolVar(&cfg.Open, "open", false, "")
	flags.IntVar(&cfg.Port, "port", 0, "")
	flags.IntVar(&cfg.MonitorPort, "monitor", 0, "")
	flags.StringVar(&cfg.ServerName, "name", "", "")
	flags.StringVar(&cfg.Cluster.Name, "cluster", "", "")
	flags.IntVar(&cfg.Cluster.Port, "cluster-port", 0, "")
	flags.StringVar(&routes, "routes", "", "")
	flags.BoolVar(&cfg.SyncAlways, "sync-always", false, "")
	if err := flags.Parse(args); err != nil {
		return fmt.Errorf("natsd: %w", err)
	}
	if flags.NArg() > 0 {
		return fmt.Errorf("natsd: unknown arguments %q", flags.Args())
	}
	if routes != "" {
		cfg.Cluster.Routes = strings.Split(routes, ",")
	}
	s, err := Start(cfg)
	if err != nil {
		return err
	}
	if _, err := fmt.Fprintln(out, readyPrefix+s.URL()); err != nil {
		return fmt.Errorf("natsd: %w", err)
	}
	<-ctx.Done()
	if errors.Is(context.Cause(ctx), errLameDuck) {
		s.srv.LameDuckShutdown()
	}
	return s.Stop()
}

// errLameDuck makes RunChild stop in lame duck mode.
var errLameDuck = errors.New("lame duck mode")

// ChildMain runs RunChild as a program until SIGINT, SIGTERM or, for lame duck mode, SIGUSR2. It logs warnings to
// stderr, and ignores arguments before the first flag, such as a subcommand's name. On error it prints the error and
// exits with code 1.
func ChildMain() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	go func(asked <-chan os.Signal) {
		select {
		case <-asked:
			cancel(errLameDuck)
		case <-ctx.Done():
		}
	}(lameDuckSignals())
	args := os.Args[1:]
	if first := slices.IndexFunc(args, func(a string) bool { return strings.HasPrefix(a, "-") }); first >= 0 {
		args = args[first:]
	}
	log := zerolog.New(os.Stderr).Level(zerolog.WarnLevel)
	if err := RunChild(ctx, args, os.Stdout, log); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

// MaybeChildMain runs ChildMain and exits if ChildVariable is set, and otherwise does nothing. Call it first in
// TestMain, so that the test binary can also act as a server.
func MaybeChildMain() {
	if os.Getenv(ChildVariable) != "" {
		ChildMain()
		os.Exit(0)
	}
}
