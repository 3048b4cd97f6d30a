package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"time"
)

// source is a temporary clone at the release's commit. Its only tag is the release's version, which the go command
// stamps into the binary.
type source struct {
	dir    string
	commit string
	time   time.Time // commit time; the modification time of every file in the artifacts
}

func checkOut(ctx context.Context, o options, dir string) (source, error) {
	s := source{dir: dir}
	changes, err := output(ctx, o.repo, nil, "git", "status", "--porcelain")
	if err != nil {
		return s, err
	}
	if s.commit, err = output(ctx, o.repo, nil, "git", "rev-parse", "HEAD"); err != nil {
		return s, err
	}
	if changes != "" {
		if !o.snapshot {
			return s, errors.New("there are uncommitted changes: commit them, or give -snapshot to include them")
		}
		if s.commit, err = commitChanges(ctx, o.repo, dir+".index"); err != nil {
			return s, err
		}
	}
	seconds, err := output(ctx, o.repo, nil, "git", "show", "-s", "--format=%ct", s.commit)
	if err != nil {
		return s, err
	}
	unix, err := strconv.ParseInt(seconds, 10, 64)
	if err != nil {
		return s, err
	}
	s.time = time.Unix(unix, 0).UTC()
	for _, args := range [][]string{
		{"clone", "--quiet", "--shared", "--no-tags", "--no-checkout", o.repo, dir},
		{"-C", dir, "checkout", "--quiet", "--detach", s.commit},
		{"-C", dir, "tag", o.version},
	} {
		if _, err := output(ctx, o.repo, nil, "git", args...); err != nil {
			return s, err
		}
	}
	return s, nil
}

// commitChanges commits the work tree without changing any branch. It uses a separate index file.
func commitChanges(ctx context.Context, repo, index string) (string, error) {
	when, err := output(ctx, repo, nil, "git", "show", "-s", "--format=%cI", "HEAD")
	if err != nil {
		return "", err
	}
	env := []string{"GIT_INDEX_FILE=" + index, "GIT_AUTHOR_DATE=" + when, "GIT_COMMITTER_DATE=" + when,
		"GIT_AUTHOR_NAME=release", "GIT_AUTHOR_EMAIL=release@localhost", "GIT_COMMITTER_NAME=release", "GIT_COMMITTER_EMAIL=release@localhost"}
	if _, err := output(ctx, repo, env, "git", "add", "--all"); err != nil {
		return "", err
	}
	tree, err := output(ctx, repo, env, "git", "write-tree")
	if err != nil {
		return "", err
	}
	return output(ctx, repo, env, "git", "commit-tree", "-p", "HEAD", "-m", "snapshot", tree)
}

// files returns the files of the release's commit.
func (s source) files(ctx context.Context) (tree, error) {
	names, err := output(ctx, s.dir, nil, "git", "ls-files", "-z")
	if err != nil {
		return nil, err
	}
	t := tree{}
	for name := range strings.SplitSeq(strings.TrimSuffix(names, "\x00"), "\x00") {
		if err := t.addFile(name, filepath.Join(s.dir, filepath.FromSlash(name))); err != nil {
			return nil, err
		}
	}
	return t, nil
}

// output runs a command in dir and returns its stdout without the last newline.
func output(ctx context.Context, dir string, env []string, name string, args ...string) (string, error) {
	cmd := exec.CommandContext(ctx, name, args...)
	cmd.Dir = dir
	cmd.Env = append(os.Environ(), env...)
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("%s %s: %w\n%s", name, strings.Join(args, " "), err, stderr.String())
	}
	return strings.TrimSuffix(string(out), "\n"), nil
}
