package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/mod/module"
	"golang.org/x/mod/semver"
)

type release struct {
	module, version, to string

	checks      []string // command lines that must succeed in the renamed tree
	uncommitted bool     // allow uncommitted changes; for tests
	log         io.Writer
}

func (r release) publish(ctx context.Context, dir string) error {
	if err := r.validate(); err != nil {
		return err
	}
	source, err := openSource(ctx, dir, r.uncommitted)
	if err != nil {
		return err
	}
	work, err := os.MkdirTemp("", "jetmesh-publish-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(work)
	if err := os.Chmod(work, 0o711); err != nil { // with -full, the tests may run Postgres as another user
		return err
	}
	target, err := r.open(ctx, source, filepath.Join(work, "jetmesh"))
	if err != nil {
		return err
	}
	if err := source.copyTo(target.work, r.module, r.version); err != nil {
		return err
	}
	if err := target.commit(ctx, r.version, fmt.Sprintf("Release %s\n\nMade from commit %s of module %s.", r.version, source.commit, source.module)); err != nil {
		return err
	}
	for _, line := range r.checks {
		if err := runAndShow(ctx, target.work, line, r.log); err != nil {
			return fmt.Errorf("%w; nothing was published", err)
		}
	}
	return target.push(ctx, r.version)
}

func (r release) validate() error {
	var errs []error
	if r.module == "" {
		errs = append(errs, errors.New("which path? Give -module, such as github.com/acme/jetmesh"))
	} else if err := module.CheckPath(r.module); err != nil {
		errs = append(errs, fmt.Errorf("-module: %w", err))
	}
	switch {
	case r.version == "":
		errs = append(errs, errors.New("which version? Give -version, such as v0.2.0"))
	case semver.Canonical(r.version) != r.version || module.IsPseudoVersion(r.version):
		errs = append(errs, fmt.Errorf("-version: %q must look like v0.2.0 or v0.2.0-rc.1", r.version))
	case len(errs) == 0:
		if err := module.Check(r.module, r.version); err != nil { // from v2 on, the module path must end in the major version
			errs = append(errs, fmt.Errorf("-version: %w", err))
		}
	}
	if r.to == "" {
		errs = append(errs, errors.New("where to? Give -to, a folder or the URL of a git repository"))
	}
	return errors.Join(errs...)
}

// A target is the repository that receives the release. Until push, only its temporary clone changes.
type target struct {
	to     string
	folder bool // the target is, or will be, a local work tree
	isNew  bool
	work   string
}

// open clones the target into work, or initializes a repository there if the target is new.
func (r release) open(ctx context.Context, source *source, work string) (*target, error) {
	t := &target{to: r.to, work: work}
	if err := t.classify(); err != nil {
		return nil, err
	}
	var err error
	if t.isNew {
		_, err = command(ctx, "", "git", "init", "--quiet", "--initial-branch", "main", work)
	} else {
		_, err = command(ctx, "", "git", "clone", "--quiet", "--config", "core.autocrlf=false", "--", t.to, work)
	}
	if err != nil {
		return nil, err
	}
	if tag, err := command(ctx, work, "git", "tag", "--list", r.version); err != nil {
		return nil, err
	} else if tag != "" {
		return nil, fmt.Errorf("%s is already published there, and proxies keep it as it is: choose another version", r.version)
	}
	for key, value := range source.identity {
		if _, err := command(ctx, work, "git", "config", key, value); err != nil {
			return nil, err
		}
	}
	// Fail now, not after the tests, if git has no committer identity.
	_, err = command(ctx, work, "git", "var", "GIT_COMMITTER_IDENT")
	return t, err
}

// classify determines whether the target is a local work tree or a remote. A local bare repository counts as a remote.
func (t *target) classify() error {
	if strings.Contains(t.to, "://") {
		return nil
	}
	entries, err := os.ReadDir(t.to)
	if errors.Is(err, fs.ErrNotExist) && strings.Contains(t.to, ":") {
		return nil // git@host:path
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("-to: %w", err)
	}
	if t.to, err = filepath.Abs(t.to); err != nil {
		return err
	}
	has := map[string]bool{}
	for _, e := range entries {
		has[e.Name()] = true
	}
	switch {
	case len(entries) == 0:
		t.folder, t.isNew = true, true
	case has[".git"]:
		t.folder = true
	case !has["HEAD"] || !has["objects"]:
		return fmt.Errorf("-to: %s has files, but is no git repository", t.to)
	}
	return nil
}

func (t *target) commit(ctx context.Context, version, message string) error {
	for _, args := range [][]string{
		{"git", "add", "--all", "--force"},
		{"git", "commit", "--quiet", "--allow-empty", "--no-verify", "--message", message},
		{"git", "tag", "--annotate", "--message", "Release " + version, version},
	} {
		if _, err := command(ctx, t.work, args...); err != nil {
			return err
		}
	}
	return nil
}

// push sends the release's commit and its tag to the target: either both or neither.
func (t *target) push(ctx context.Context, version string) error {
	branch, err := command(ctx, t.work, "git", "symbolic-ref", "--short", "HEAD")
	if err != nil {
		return err
	}
	switch {
	case t.isNew:
		if _, err = command(ctx, "", "git", "clone", "--quiet", "--no-hardlinks", t.work, t.to); err == nil {
			_, err = command(ctx, t.to, "git", "remote", "remove", "origin")
		}
	case t.folder:
		_, err = command(ctx, t.to, "git", "pull", "--quiet", "--ff-only", "--tags", t.work, branch)
	default:
		_, err = command(ctx, t.work, "git", "push", "--quiet", "--atomic", "origin", "HEAD:refs/heads/"+branch, "refs/tags/"+version)
	}
	return err
}
