package main

import (
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// git runs in a folder, as somebody who may commit.
func git(t *testing.T, dir string, args ...string) string {
	t.Helper()
	out, err := command(t.Context(), dir, append([]string{"git", "-c", "user.name=Ann", "-c", "user.email=ann@example.com"}, args...)...)
	if err != nil {
		t.Fatal(err)
	}
	return out
}

func write(t *testing.T, dir string, files map[string]string) {
	t.Helper()
	for name, text := range files {
		path := filepath.Join(dir, filepath.FromSlash(name))
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
}

const shopReadme = "# shop\n" + startBegins + "make dev\n" + startEnds + "Import `shop/cart`; state is in /var/lib/shop/cart and ~/shop/cart, a shop/counter is none.\n"

// newShop makes a checkout of a small module.
func newShop(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	git(t, dir, "init", "--quiet")
	git(t, dir, "config", "user.name", "Ann")
	git(t, dir, "config", "user.email", "ann@example.com")
	write(t, dir, map[string]string{
		"go.mod":           "module shop\n\ngo 1.26\n",
		"shop.go":          "package shop\n\nconst Name = \"shop\"\n",
		"cart/cart.go":     "// Package cart is imported as shop/cart.\npackage cart\n\nimport (\n\t\"fmt\"\n\t\"shop\"\n)\n\nfunc Print() { fmt.Println(shop.Name) }\n",
		"cart/path.txt":    "shop/cart\n",
		"bench/go.mod":     "module shop/bench\n\ngo 1.26\n\nrequire shop v0.0.0\n\nreplace shop => ..\n",
		"bench/main.go":    "package main\n\nimport \"shop/cart\"\n\nfunc main() { cart.Print() }\n",
		"README.md":        shopReadme,
		publishedFile:      "package version\n\nconst publishedFrom = \"\"\n",
		".gitignore":       "/ignored\n",
		"ignored/cache.go": "no Go\n",
	})
	git(t, dir, "add", "--all")
	git(t, dir, "commit", "--quiet", "--message", "first")
	return dir
}

func bareRepository(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	git(t, dir, "init", "--quiet", "--bare")
	return dir
}

func TestReleaseHasTheNewPathEverywhere(t *testing.T) {
	t.Parallel()
	shop, to := newShop(t), bareRepository(t)
	checks := []string{"go build ./...", "go -C bench run ."}
	var log strings.Builder
	r := release{module: "github.com/acme/shop/v2", version: "v2.1.0", to: to, checks: checks, log: &log}
	if err := r.publish(t.Context(), filepath.Join(shop, "cart")); err != nil {
		t.Fatalf("%v\n%s", err, log.String())
	}
	if !strings.HasSuffix(log.String(), "\nshop\n") {
		t.Errorf("the release prints %s", log.String())
	}
	for file, want := range map[string]string{
		"go.mod":        "module github.com/acme/shop/v2\n",
		"cart/cart.go":  "// Package cart is imported as github.com/acme/shop/v2/cart.\npackage cart\n\nimport (\n\t\"fmt\"\n\t\"github.com/acme/shop/v2\"\n)",
		"cart/path.txt": "github.com/acme/shop/v2/cart",
		"bench/go.mod":  "module github.com/acme/shop/v2/bench\n\ngo 1.26\n\nrequire github.com/acme/shop/v2 v2.0.0\n\nreplace github.com/acme/shop/v2 => ..",
		"README.md":     "Import `github.com/acme/shop/v2/cart`; state is in /var/lib/shop/cart and ~/shop/cart, a shop/counter is none.",
		publishedFile:   git(t, shop, "rev-parse", "HEAD"),
	} {
		if got := git(t, to, "show", "v2.1.0:"+file); !strings.Contains(got, want) {
			t.Errorf("%s is\n%s\nand lacks\n%s", file, got, want)
		}
	}
	if readme := git(t, to, "show", "v2.1.0:README.md"); strings.Contains(readme, "make dev") || !strings.Contains(readme, "go get github.com/acme/shop/v2@v2.1.0\n") {
		t.Errorf("README.md does not tell how to get the release: %s", readme)
	}
	if files := git(t, to, "ls-tree", "-r", "--name-only", "HEAD"); strings.Contains(files, "ignored") {
		t.Errorf("it has %s", files)
	}
}

func TestReleasesFollowEachOther(t *testing.T) {
	t.Parallel()
	shop := newShop(t)
	for kind, to := range map[string]string{"remote": bareRepository(t), "folder": filepath.Join(t.TempDir(), "new", "folder")} {
		publish := func(version string, checks ...string) error {
			return release{module: "github.com/acme/shop", version: version, to: to, checks: checks, log: io.Discard, uncommitted: true}.publish(t.Context(), shop)
		}
		if err := publish("v0.1.0"); err != nil {
			t.Fatalf("%s: %v", kind, err)
		}
		write(t, shop, map[string]string{kind + ".txt": "new\n"})
		if err := publish("v0.1.1", "go build ./missing"); err == nil || !strings.Contains(err.Error(), "go build ./missing") || !strings.Contains(err.Error(), "nothing was published") {
			t.Errorf("%s: a release that does not build: %v", kind, err)
		}
		if err := publish("v0.1.0"); err == nil || !strings.Contains(err.Error(), "v0.1.0 is already published") {
			t.Errorf("%s: the same version again: %v", kind, err)
		}
		if err := publish("v0.2.0"); err != nil {
			t.Fatalf("%s: %v", kind, err)
		}
		if log := git(t, to, "log", "--format=%s%d"); strings.Count(log, "\n") != 1 || !strings.Contains(log, "Release v0.2.0 (HEAD") || !strings.Contains(log, "tag: v0.1.0") {
			t.Errorf("%s: the releases are\n%s", kind, log)
		}
		if changed := git(t, to, "diff", "--name-only", "v0.1.0", "v0.2.0"); !strings.Contains(changed, kind+".txt") {
			t.Errorf("%s: v0.2.0 changes %s", kind, changed)
		}
	}
}

func TestWrongReleaseIsRefusedAtOnce(t *testing.T) {
	t.Parallel()
	shop := newShop(t)
	files := t.TempDir()
	write(t, files, map[string]string{"notes.txt": "mine\n"})
	for _, test := range []struct {
		release release
		want    []string
	}{
		{release{}, []string{"-module", "-version", "-to"}},
		{release{module: "jetmesh", version: "0.2", to: "x"}, []string{"-module: ", "dot", `"0.2" must look like v0.2.0`}},
		{release{module: "github.com/acme/shop", version: "v2.0.0", to: "x"}, []string{"-version: ", "v2"}},
		{release{module: "github.com/acme/shop", version: "v0.0.0-20261220113335-feb158fc8bc3", to: "x"}, []string{"must look like v0.2.0"}},
		{release{module: "github.com/acme/shop", version: "v0.2.0", to: files}, []string{files + " has files, but is no git repository"}},
	} {
		err := test.release.publish(t.Context(), shop)
		for _, want := range test.want {
			if err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("%+v: %v does not tell %q", test.release, err, want)
			}
		}
	}
	write(t, shop, map[string]string{"cart/new.go": "package cart\n"})
	r := release{module: "github.com/acme/shop", version: "v0.2.0", to: filepath.Join(t.TempDir(), "new")}
	if err := r.publish(t.Context(), shop); err == nil || !strings.Contains(err.Error(), "cart/new.go") {
		t.Errorf("with a file that is not committed: %v", err)
	}
	if _, err := os.Stat(r.to); err == nil {
		t.Error("it made the folder all the same")
	}
}
