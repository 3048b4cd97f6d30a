package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strconv"
	"strings"

	"jetmesh/internal/devserver/postgres"
)

// An origin says what a part was measured on.
type origin struct {
	Commit   string `json:"commit"`
	Changed  bool   `json:"changed"` // the code differed from the commit's
	Machine  string `json:"machine"`
	Versions string `json:"versions"`
}

func findOrigin(ctx context.Context) (origin, error) {
	bin, err := postgres.FindBinaries()
	if err != nil {
		return origin{}, err
	}
	var errs []error
	ask := func(program string, args ...string) string {
		printed, err := output(ctx, program, args...)
		errs = append(errs, err)
		return strings.TrimSpace(string(printed))
	}
	version := func(path string) string {
		return strings.TrimPrefix(ask("go", "-C", module, "list", "-m", "-f", "{{.Version}}", path), "v")
	}
	find := func(file, pattern string) string {
		text, _ := os.ReadFile(file) // a machine may not tell
		if match := regexp.MustCompile(pattern).FindSubmatch(text); match != nil {
			return string(match[1])
		}
		return "unknown"
	}
	kB, _ := strconv.ParseFloat(find("/proc/meminfo", `MemTotal:\s*(\d+)`), 64)
	server := regexp.MustCompile(`\d[\w.]*`).FindString(ask(filepath.Join(bin, "postgres"), "--version"))
	o := origin{
		Commit:  ask("git", "rev-parse", "--short=8", "HEAD"),
		Changed: ask("git", "status", "--porcelain", "--", ".", ":!*.md", ":!"+chartFile) != "",
		Machine: fmt.Sprintf("%d cores (%s) and %.0f GB", runtime.NumCPU(), find("/proc/cpuinfo", `model name\s*: (.*)`), kB/(1<<20)),
		Versions: fmt.Sprintf("Postgres %s, nats-server %s, River %s and Go %s", server,
			version("github.com/nats-io/nats-server/v2"), version("github.com/riverqueue/river"), strings.TrimPrefix(runtime.Version(), "go")),
	}
	return o, errors.Join(errs...)
}

func (o origin) String() string {
	commit := "commit `" + o.Commit + "`"
	if o.Changed {
		commit += " with uncommitted changes"
	}
	return fmt.Sprintf("%s, on %s, with %s", commit, o.Machine, o.Versions)
}

// origins names the one origin of all parts, or else that of each part.
func (all results) origins() string {
	var origins []origin
	parts := map[origin][]string{}
	for _, name := range slices.Sorted(maps.Keys(all)) {
		o := all[name].origin
		if parts[o] == nil {
			origins = append(origins, o)
		}
		parts[o] = append(parts[o], name)
	}
	if len(origins) == 1 {
		return fmt.Sprintf("Measured at %s.", origins[0])
	}
	text := "The parts were measured apart:\n"
	for _, o := range origins {
		text += fmt.Sprintf("\n- %s: at %s.", strings.Join(parts[o], ", "), o)
	}
	return text
}
