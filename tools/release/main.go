package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/mod/semver"
)

// Kinds of artifacts, for -only.
const (
	kindArchive = "archive"
	kindDeb     = "deb"
	kindRPM     = "rpm"
	kindImage   = "image"
	kindSBOM    = "sbom"
	kindVulns   = "vulnerabilities"
)

var kinds = []string{kindArchive, kindDeb, kindRPM, kindImage, kindSBOM, kindVulns}

type options struct {
	repo      string
	out       string
	version   string
	platforms []platform
	only      []string
	snapshot  bool
}

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	o, err := parse(os.Args[1:])
	if err == nil {
		err = run(ctx, o)
	}
	if err != nil && !errors.Is(err, flag.ErrHelp) {
		fmt.Fprintln(os.Stderr, "release:", err)
		os.Exit(1)
	}
}

func parse(args []string) (o options, err error) {
	var platforms, only string
	flags := flag.NewFlagSet("release", flag.ContinueOnError)
	flags.StringVar(&o.repo, "repo", "..", "the work tree of jetmesh")
	flags.StringVar(&o.out, "out", "../dist", "folder for the artifacts; files of the same name are replaced")
	flags.StringVar(&o.version, "version", "", "the release's version, such as v0.2.0")
	flags.StringVar(&platforms, "platforms", "linux/amd64,linux/arm64,darwin/amd64,darwin/arm64", "platforms to build for")
	flags.StringVar(&only, "only", strings.Join(kinds, ","), "kinds of artifacts to build")
	flags.BoolVar(&o.snapshot, "snapshot", false, "include uncommitted changes, which otherwise are an error")
	if err := flags.Parse(args); err != nil {
		return o, err
	}
	var errs []error
	if semver.Canonical(o.version) != o.version || o.version == "" {
		errs = append(errs, fmt.Errorf("-version must look like v0.2.0, not %q", o.version))
	}
	for p := range strings.SplitSeq(platforms, ",") {
		system, arch, ok := strings.Cut(p, "/")
		if !ok {
			errs = append(errs, fmt.Errorf("-platforms: %q must look like linux/amd64", p))
		}
		o.platforms = append(o.platforms, platform{system, arch})
	}
	o.only = strings.Split(only, ",")
	for _, kind := range o.only {
		if !slices.Contains(kinds, kind) {
			errs = append(errs, fmt.Errorf("-only: %q is none of %s", kind, strings.Join(kinds, ", ")))
		}
	}
	for _, path := range []*string{&o.repo, &o.out} {
		var err error
		*path, err = filepath.Abs(*path)
		errs = append(errs, err)
	}
	return o, errors.Join(errs...)
}

func run(ctx context.Context, o options) error {
	work, err := os.MkdirTemp("", "jetmesh-release-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(work)
	if err := os.MkdirAll(o.out, 0o755); err != nil {
		return err
	}
	src, err := checkOut(ctx, o, filepath.Join(work, "src"))
	if err != nil {
		return err
	}
	r := &release{options: o, source: src, work: work}
	if err := r.build(ctx); err != nil {
		return err
	}
	if r.wants(kindVulns) {
		if err := r.checkVulnerabilities(ctx); err != nil {
			return err
		}
	}
	for _, step := range []struct {
		kind  string
		write func(platform) error
	}{
		{kindArchive, r.writeArchive},
		{kindDeb, func(p platform) error { return r.writePackage(p, kindDeb) }},
		{kindRPM, func(p platform) error { return r.writePackage(p, kindRPM) }},
		{kindImage, r.writeImage},
		{kindSBOM, r.writeSBOM},
	} {
		for _, p := range o.platforms {
			linuxOnly := step.kind != kindArchive && step.kind != kindSBOM
			if !r.wants(step.kind) || linuxOnly && p.system != "linux" {
				continue
			}
			if err := step.write(p); err != nil {
				return fmt.Errorf("%s for %s: %w", step.kind, p, err)
			}
		}
	}
	return r.writeSums()
}
