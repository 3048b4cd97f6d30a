//go:build soak

package main

import (
	"bufio"
	"bytes"
	"context"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/gofrs/flock"

	"jetmesh/internal/devserver/freeport"
	"jetmesh/internal/lab/testkit/logtest"
	"jetmesh/internal/obs/version"
)

// patience bounds a wait. It is long because it only runs out in a test that fails.
const patience = 5 * time.Minute

// strangerModule is a path that the go command asks of git alone. Git is told to find it in a local folder, and to go nowhere else.
const strangerModule, strangerVersion = "github.com/jetmesh-test/jetmesh", "v0.2.0"

// A stranger is somebody without this checkout, who types what README.md says.
type stranger struct {
	t   *testing.T
	dir string // empty at first
	env []string

	flags string // GOFLAGS under which this checkout's packages are in the build cache
}

// TestSoakStrangerFollowsTheReadme publishes this checkout to a repository, then installs, imports and runs it from there.
func TestSoakStrangerFollowsTheReadme(t *testing.T) {
	root, err := command(t.Context(), "", "git", "rev-parse", "--show-toplevel")
	if err != nil {
		t.Skipf("a release can be made in a git checkout only: %v", err)
	}
	t.Setenv("GIT_AUTHOR_NAME", "Ann")
	t.Setenv("GIT_AUTHOR_EMAIL", "ann@example.com")
	t.Setenv("GIT_COMMITTER_NAME", "Ann")
	t.Setenv("GIT_COMMITTER_EMAIL", "ann@example.com")
	repository := bareRepository(t)
	r := release{module: strangerModule, version: strangerVersion, to: repository, uncommitted: true, log: io.Discard}
	if err := r.publish(t.Context(), root); err != nil {
		t.Fatal(err)
	}
	s := newStranger(t, repository)
	readme := git(t, repository, "show", strangerVersion+":README.md")
	blocks := shellBlocks(readme)
	if len(blocks) < 3 {
		t.Fatalf("README.md begins with %q", blocks)
	}

	install, dev, _ := strings.Cut(blocks[0], "\n")
	s.sh(install)
	commit := git(t, root, "rev-parse", "HEAD")
	program := "jetmesh " + strangerVersion + ", commit " + commit
	if got := s.sh("jetmesh version"); !strings.HasPrefix(got, program) {
		t.Errorf("jetmesh version prints %s, want %s", got, program)
	}
	if !strings.HasPrefix(dev, "jetmesh dev ") {
		t.Errorf("then it says %s", dev)
	}
	s.dev(program)

	_, hello, _ := strings.Cut(readme, "```go\n")
	hello, _, _ = strings.Cut(hello, "```\n")
	write(t, s.dir, map[string]string{"main.go": hello})
	if got := s.sh(blocks[1]); !strings.HasSuffix(got, "\nhello, world\n") {
		t.Errorf("the first program prints %s", got)
	}
	if got := s.sh(blocks[2]); !strings.Contains(got, program) {
		t.Errorf("go tool jetmesh version prints %s", got)
	}

	// The same from the checkout, as long as nothing is published.
	here, err := os.ReadFile(filepath.Join(root, "README.md"))
	if err != nil {
		t.Fatal(err)
	}
	local, err := os.ReadFile(filepath.Join(root, "examples", "hello", "main.go"))
	if err != nil {
		t.Fatal(err)
	}
	if strings.Contains(string(here), "go get "+version.Module+"@") {
		return // this checkout is a release itself
	}
	s.dir = root
	s.env = append(s.env, "GOFLAGS="+s.flags)
	if got := s.sh(blockWith(t, string(here), "go run ./examples/hello")); !strings.HasSuffix(got, "hello, world\n") {
		t.Errorf("in the checkout the first program prints %s", got)
	}

	page, err := os.ReadFile(filepath.Join(root, "docs", "developers", "development.md"))
	if err != nil {
		t.Fatal(err)
	}
	block := blockWith(t, string(page), "/path/to/jetmesh")
	// As a dependency, the checkout is compiled again. That is faster without inlining and debug information.
	s.dir = t.TempDir()
	s.env = append(s.env, "GOFLAGS="+s.flags+" '-gcflags="+version.Module+"/...=-l -dwarf=false'")
	write(t, s.dir, map[string]string{"main.go": string(local)})
	if got := s.sh(strings.ReplaceAll(block, "/path/to/jetmesh", root)); !strings.HasSuffix(got, "hello, world\n") {
		t.Errorf("with the checkout the first program prints %s", got)
	}
}

var shellBlock = regexp.MustCompile("(?s)```sh\n(.*?)```")

// blockWith returns the page's first block of commands that contains text.
func blockWith(t *testing.T, page, text string) string {
	t.Helper()
	for _, found := range shellBlock.FindAllStringSubmatch(page, -1) {
		if strings.Contains(found[1], text) {
			return found[1]
		}
	}
	t.Fatalf("no block of commands contains %q", text)
	return ""
}

// shellBlocks are the commands of the part of README.md that differs between a checkout and a release.
func shellBlocks(readme string) (blocks []string) {
	_, part, _ := strings.Cut(readme, startBegins)
	part, _, _ = strings.Cut(part, startEnds)
	for _, found := range shellBlock.FindAllStringSubmatch(part, -1) {
		blocks = append(blocks, found[1])
	}
	return blocks
}

func newStranger(t *testing.T, repository string) *stranger {
	t.Helper()
	s := &stranger{t: t, dir: t.TempDir()}
	home := t.TempDir()
	write(t, home, map[string]string{"gitconfig": `[url "` + repository + `"]
	insteadOf = https://` + strangerModule + `
[protocol]
	allow = never
[protocol "file"]
	allow = always
`})
	for _, v := range os.Environ() {
		if !strings.HasPrefix(v, "JETMESH_") && !strings.HasPrefix(v, "DATABASE_URL=") {
			s.env = append(s.env, v)
		}
	}
	flags, err := command(t.Context(), "", "go", "env", "GOFLAGS")
	if err != nil {
		t.Fatal(err)
	}
	bin := filepath.Join(home, "bin")
	s.flags = strings.TrimSpace(flags + " -modcacherw -ldflags=-w")
	// go tool ignores -trimpath and -gcflags. The other commands do without them too, so that the release is compiled only once.
	// The go command caches the file list of each module version (goindex), but here the version stays while its files change.
	s.env = append(s.env, "GIT_CONFIG_GLOBAL="+filepath.Join(home, "gitconfig"), "GOPRIVATE="+strangerModule, "GOWORK=off", "GODEBUG=goindex=0",
		"XDG_STATE_HOME="+s.t.TempDir(), // jetmesh dev announces itself there
		"GOFLAGS="+s.flags+" -trimpath=false", "GOBIN="+bin, "PATH="+bin+string(os.PathListSeparator)+os.Getenv("PATH"))
	s.borrowModuleCache()
	return s
}

// borrowModuleCache leaves no trace of the module in the user's cache, which has the dependencies. The version is the same each time, so
// that the compiler's work of the last run counts; therefore one test at a time uses it.
func (s *stranger) borrowModuleCache() {
	s.t.Helper()
	cache, err := command(s.t.Context(), "", "go", "env", "GOMODCACHE")
	if err != nil {
		s.t.Fatal(err)
	}
	folder := filepath.Join(cache, "cache")
	if err := os.MkdirAll(folder, 0o755); err != nil {
		s.t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(s.t.Context(), patience)
	defer cancel()
	lock := flock.New(filepath.Join(folder, "jetmesh-test.lock"))
	if _, err := lock.TryLockContext(ctx, 100*time.Millisecond); err != nil {
		s.t.Fatalf("wait for the module cache: %v", err)
	}
	remove := func() {
		gone := []string{filepath.Join(cache, filepath.FromSlash(strangerModule)+"@"+strangerVersion), filepath.Join(folder, "download", filepath.FromSlash(strangerModule))}
		notes, err := filepath.Glob(filepath.Join(folder, "vcs", "*.info"))
		if err != nil {
			s.t.Error(err)
		}
		for _, note := range notes {
			if text, err := os.ReadFile(note); err == nil && bytes.Contains(text, []byte(strangerModule)) {
				gone = append(gone, note, strings.TrimSuffix(note, ".info"), strings.TrimSuffix(note, ".info")+".lock")
			}
		}
		for _, path := range gone {
			if err := os.RemoveAll(path); err != nil {
				s.t.Error(err)
			}
			_ = os.Remove(filepath.Dir(path)) // succeeds if nothing else is in it
		}
	}
	remove()
	s.t.Cleanup(func() {
		remove()
		if err := lock.Unlock(); err != nil {
			s.t.Error(err)
		}
	})
}

// sh runs lines as a shell does, up to the first that fails, and returns all that they print.
func (s *stranger) sh(lines string) string {
	s.t.Helper()
	began := time.Now()
	cmd := exec.CommandContext(s.t.Context(), "sh", "-ec", lines)
	cmd.Dir, cmd.Env = s.dir, s.env
	out, err := cmd.CombinedOutput()
	if err != nil {
		s.t.Fatalf("%s: %v\n%s", lines, err, out)
	}
	s.t.Logf("%s: %s", time.Since(began).Round(time.Millisecond), lines)
	return string(out)
}

// dev runs `jetmesh dev` until the test ends, and types the export lines that it prints. Its other ports may be taken here.
func (s *stranger) dev(program string) {
	s.t.Helper()
	data, err := os.MkdirTemp("", "jetmesh-stranger-") // testing's own folders are closed to the user of Postgres
	if err != nil {
		s.t.Fatal(err)
	}
	cmd := exec.Command("sh", "-c", `exec jetmesh dev "$@"`, "sh", "--data", data, "--nats-port", strconv.Itoa(freeport.Take()), "--admin-listen", "none", "--listen", "127.0.0.1:0")
	cmd.Dir = s.dir
	cmd.Env = s.env
	cmd.Stderr = logtest.Tail(s.t)
	out, err := cmd.StdoutPipe()
	if err != nil {
		s.t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		s.t.Fatal(err)
	}
	drained := make(chan struct{})
	s.t.Cleanup(func() {
		hangs := time.AfterFunc(patience, func() { cmd.Process.Kill() })
		defer hangs.Stop()
		if err := cmd.Process.Signal(os.Interrupt); err != nil {
			s.t.Error(err)
		}
		<-drained
		if err := cmd.Wait(); err != nil {
			s.t.Errorf("jetmesh dev: %v", err)
		}
		if err := os.RemoveAll(data); err != nil {
			s.t.Error(err)
		}
	})
	metrics, exports := "", 0
	for lines := bufio.NewScanner(out); lines.Scan(); {
		line := strings.TrimSpace(lines.Text())
		if variable, ok := strings.CutPrefix(line, "export "); ok && exports < 2 { // the third is for operators
			exports++
			s.env = append(s.env, strings.ReplaceAll(variable, "'", ""))
		}
		if url, ok := strings.CutPrefix(line, "Metrics are at "); ok {
			metrics = strings.TrimSuffix(url, ".")
		}
		if strings.HasPrefix(line, "State is in ") {
			break
		}
	}
	go func() {
		defer close(drained)
		io.Copy(io.Discard, out)
	}()
	answer, err := http.Get(strings.TrimSuffix(metrics, "/metrics") + "/readyz")
	if err != nil {
		s.t.Fatal(err)
	}
	defer answer.Body.Close()
	if body, err := io.ReadAll(answer.Body); err != nil || !strings.Contains(string(body), "\n"+program) {
		s.t.Errorf("/readyz answers %s, %v", body, err)
	}
}
