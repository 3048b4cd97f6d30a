package main

import (
	"context"
	"flag"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"strings"
	"syscall"
)

func main() {
	r := release{log: os.Stderr, checks: []string{"go build ./cmd/jetmesh ./mesh/... ./outbox/... ./saga/... ./webhook/... ./admin/..."}}
	flag.StringVar(&r.module, "module", "", "path to publish under, such as github.com/acme/jetmesh")
	flag.StringVar(&r.version, "version", "", "version to publish, such as v0.9.0")
	flag.StringVar(&r.to, "to", "", "where to: the URL of a git repository, or a folder, which is made if it does not exist")
	full := flag.Bool("full", false, "also run the whole test suite on the release")
	flag.Parse()
	if *full {
		r.checks = []string{"make check", "make check-slow"}
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := r.publish(ctx, "."); err != nil {
		fmt.Fprintln(os.Stderr, "publish:", err)
		os.Exit(1)
	}
	fmt.Printf("published %s@%s to %s\n", r.module, r.version, r.to)
}

// command runs a program in dir and returns its stdout. If the program fails, the error includes its stderr.
func command(ctx context.Context, dir string, args ...string) (string, error) {
	var errs strings.Builder
	cmd := exec.CommandContext(ctx, args[0], args[1:]...)
	cmd.Dir = dir
	cmd.Stderr = &errs
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("%s: %w\n%s", strings.Join(args, " "), err, strings.TrimSpace(errs.String()))
	}
	return strings.TrimRight(string(out), "\r\n"), nil
}

// runAndShow runs a command line in dir, and streams its output to the writer.
func runAndShow(ctx context.Context, dir, line string, to io.Writer) error {
	fmt.Fprintln(to, "+", line)
	args := strings.Fields(line)
	cmd := exec.CommandContext(ctx, args[0], args[1:]...)
	cmd.Dir = dir
	cmd.Stdout = to
	cmd.Stderr = to
	if err := cmd.Run(); err != nil {
		return fmt.Errorf("%s: %w", line, err)
	}
	return nil
}
