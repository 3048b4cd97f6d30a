package main

import (
	"context"
	"debug/buildinfo"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
)

type platform struct{ system, arch string }

func (p platform) String() string { return p.system + "/" + p.arch }

type release struct {
	options
	source
	work     string
	binaries map[platform]string
	created  []string // names of the artifacts
	common   tree     // files in every platform's archive: source, completions, man pages, licences
}

func (r *release) wants(kind string) bool { return slices.Contains(r.only, kind) }

// build compiles the binaries, and collects the files that all platforms share.
func (r *release) build(ctx context.Context) (err error) {
	r.binaries = map[platform]string{}
	host := platform{runtime.GOOS, runtime.GOARCH}
	for _, p := range append([]platform{host}, r.platforms...) {
		if r.binaries[p] != "" {
			continue
		}
		if r.binaries[p], err = r.compile(ctx, p); err != nil {
			return err
		}
	}
	if r.common, err = r.files(ctx); err != nil {
		return err
	}
	if err := r.addCompletionsAndManPages(ctx, r.binaries[host]); err != nil {
		return err
	}
	return r.addLicences(ctx)
}

func (r *release) compile(ctx context.Context, p platform) (string, error) {
	binary := filepath.Join(r.work, p.system+"_"+p.arch, "jetmesh")
	env := []string{"GOOS=" + p.system, "GOARCH=" + p.arch, "CGO_ENABLED=0", "GOFLAGS=", "GOWORK=off"}
	// Keep the symbol table (no -s): govulncheck needs it to see which functions are in the binary.
	if _, err := output(ctx, r.dir, env, "go", "build", "-trimpath", "-buildvcs=true", "-ldflags=-w -buildid=", "-o", binary, "./cmd/jetmesh"); err != nil {
		return "", err
	}
	info, err := buildinfo.ReadFile(binary)
	if err != nil {
		return "", err
	}
	if info.Main.Version != r.version {
		return "", fmt.Errorf("the binary for %s calls itself %s", p, info.Main.Version)
	}
	return binary, nil
}

// addCompletionsAndManPages runs the binary to generate shell completions and man pages.
func (r *release) addCompletionsAndManPages(ctx context.Context, binary string) error {
	for shell, name := range map[string]string{"bash": "jetmesh.bash", "zsh": "_jetmesh", "fish": "jetmesh.fish"} {
		script, err := output(ctx, r.work, nil, binary, "completion", shell)
		if err != nil {
			return err
		}
		r.common["completions/"+name] = file{data: []byte(script + "\n")}
	}
	pages := filepath.Join(r.work, "man1")
	if err := os.Mkdir(pages, 0o755); err != nil {
		return err
	}
	date := "SOURCE_DATE_EPOCH=" + strconv.FormatInt(r.time.Unix(), 10)
	if _, err := output(ctx, r.work, []string{date}, binary, "man", pages); err != nil {
		return err
	}
	return r.common.addFolder("man/man1", pages)
}
