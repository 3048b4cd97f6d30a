package main

import (
	"context"
	"errors"
	"fmt"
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
	Brief    bool   `json:"brief"`   // the part ran with -brief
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
		Versions: fmt.Sprintf("Postgres %s, nats-server %s, River %s, DBOS %s and Go %s", server,
			version("github.com/nats-io/nats-server/v2"), version("github.com/riverqueue/river"),
			version("github.com/dbos-inc/dbos-transact-golang"), strings.TrimPrefix(runtime.Version(), "go")),
	}
	return o, errors.Join(errs...)
}

// commits names the commits at which the parts were measured.
func (all results) commits(parts []string) string {
	var commits []string
	for _, name := range parts {
		commit := "commit `" + all[name].Commit + "`"
		if all[name].Changed {
			commit += " with uncommitted changes"
		}
		if all[name].Brief {
			commit += " in a trial run, whose figures mean nothing"
		}
		if !slices.Contains(commits, commit) {
			commits = append(commits, commit)
		}
	}
	return "Measured at " + strings.Join(commits, " and ") + "."
}

// machines names each machine that a part was measured on.
func (all results) machines() string {
	var machines []string
	for _, r := range all {
		machines = append(machines, r.Machine+", with "+r.Versions)
	}
	slices.Sort(machines)
	return "The machine has " + strings.Join(slices.Compact(machines), "; or ") + "."
}
