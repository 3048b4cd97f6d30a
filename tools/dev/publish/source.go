package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"golang.org/x/mod/modfile"
)

// A source is the checkout whose files are published.
type source struct {
	root     string
	module   string
	commit   string            // ends in "+dirty" if there are uncommitted changes
	files    []string          // slash-separated paths, relative to root
	identity map[string]string // git's user.name and user.email, if set
}

func openSource(ctx context.Context, dir string, uncommitted bool) (*source, error) {
	s := &source{identity: map[string]string{}}
	var err error
	if s.root, err = command(ctx, dir, "git", "rev-parse", "--show-toplevel"); err != nil {
		return nil, fmt.Errorf("a release is made in a git checkout: %w", err)
	}
	if s.commit, err = command(ctx, s.root, "git", "rev-parse", "HEAD"); err != nil {
		return nil, err
	}
	changed, err := command(ctx, s.root, "git", "status", "--porcelain")
	if err != nil {
		return nil, err
	}
	if changed != "" {
		if !uncommitted {
			return nil, fmt.Errorf("commit or remove these first, for a release names the commit it was made from:\n%s", changed)
		}
		s.commit += "+dirty"
	}
	list, err := command(ctx, s.root, "git", "ls-files", "-z", "--cached", "--others", "--exclude-standard", "--deduplicate")
	if err != nil {
		return nil, err
	}
	s.files = strings.Split(strings.Trim(list, "\x00"), "\x00")
	text, err := os.ReadFile(filepath.Join(s.root, "go.mod"))
	if err != nil {
		return nil, err
	}
	s.module = modfile.ModulePath(text)
	if s.module == "" {
		return nil, errors.New("go.mod names no module")
	}
	for _, key := range []string{"user.name", "user.email"} {
		if value, err := command(ctx, s.root, "git", "config", key); err == nil {
			s.identity[key] = value
		}
	}
	return s, nil
}

// publishedFile is the file in which a release records its source commit. See package version.
const publishedFile = "internal/obs/version/published.go"

var publishedFrom = regexp.MustCompile(`publishedFrom = ".*"`)

// copyTo replaces the files of the clone in dir with the source's files, rewritten for the given module path and
// version.
func (s *source) copyTo(dir, module, version string) error {
	old, err := os.ReadDir(dir)
	if err != nil {
		return err
	}
	for _, e := range old {
		if e.Name() != ".git" {
			if err := os.RemoveAll(filepath.Join(dir, e.Name())); err != nil {
				return err
			}
		}
	}
	r := newRenaming(s.module, module, s.files)
	for _, name := range s.files {
		from, to := filepath.Join(s.root, filepath.FromSlash(name)), filepath.Join(dir, filepath.FromSlash(name))
		info, err := os.Lstat(from)
		if errors.Is(err, os.ErrNotExist) {
			continue // deleted and not committed
		}
		if err != nil {
			return err
		}
		if err := os.MkdirAll(filepath.Dir(to), 0o755); err != nil {
			return err
		}
		if info.Mode()&os.ModeSymlink != 0 {
			link, err := os.Readlink(from)
			if err != nil {
				return err
			}
			if err := os.Symlink(link, to); err != nil {
				return err
			}
			continue
		}
		text, err := os.ReadFile(from)
		if err != nil {
			return err
		}
		switch name {
		case publishedFile:
			text = publishedFrom.ReplaceAll(text, fmt.Appendf(nil, "publishedFrom = %q", s.commit))
		case "README.md":
			if text, err = publishedReadme(text, module, version); err != nil {
				return err
			}
		}
		if text, err = r.file(name, text); err != nil {
			return err
		}
		if err := os.WriteFile(to, text, info.Mode().Perm()|0o200); err != nil {
			return err
		}
	}
	return nil
}
