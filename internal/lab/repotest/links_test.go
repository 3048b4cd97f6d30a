package repotest

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

var (
	codeBlock    = regexp.MustCompile("(?s)```.*?```")
	markdownLink = regexp.MustCompile(`\]\(([^)#: ]*)(?:#([^)]*))?\)`)
	manualPath   = regexp.MustCompile(`\b(docs/[\w/-]+\.md)(?:#([\w-]+))?`)
	headingLine  = regexp.MustCompile(`(?m)^#+ (.*)$`)
)

// walk visits the files of the repository that have one of the extensions.
func walk(t *testing.T, extensions string, visit func(path, text string)) {
	t.Helper()
	err := filepath.WalkDir("../../..", func(path string, d fs.DirEntry, err error) error {
		if err != nil || path == "../../.." {
			return err
		}
		if d.IsDir() && (d.Name()[0] == '.' || d.Name() == "node_modules" || d.Name() == "dist") {
			return fs.SkipDir
		}
		if d.Type().IsRegular() && slices.Contains(strings.Fields(extensions), filepath.Ext(path)) {
			visit(path, string(readFile(t, path)))
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}

// anchorsOf returns the anchors of a page's headings.
func anchorsOf(page string) (anchors []string) {
	for _, h := range headingLine.FindAllStringSubmatch(codeBlock.ReplaceAllString(page, ""), -1) {
		anchors = append(anchors, anchor(h[1]))
	}
	return anchors
}

// It covers links between pages, and the manual's paths in code, alerts and the console.
func TestLinksLeadToFilesAndHeadings(t *testing.T) {
	t.Parallel()
	links := 0
	anchors := map[string][]string{}
	walk(t, ".md", func(path, text string) { anchors[path] = anchorsOf(text) })
	follow := func(from, to, section string) {
		links++
		if _, err := os.Stat(to); err != nil {
			t.Errorf("%s: %v", from, err)
		} else if section != "" && !slices.Contains(anchors[to], section) {
			t.Errorf("%s: %s has no heading #%s", from, to, section)
		}
	}
	walk(t, ".md", func(path, text string) {
		for _, link := range markdownLink.FindAllStringSubmatch(codeBlock.ReplaceAllString(text, ""), -1) {
			to := path
			if link[1] != "" {
				to = filepath.Join(filepath.Dir(path), link[1])
			}
			follow(path, to, link[2])
		}
	})
	walk(t, ".go .ts .tsx .yaml .json .conf .sh .py .mjs", func(path, text string) {
		if strings.Contains(text, "docs/") && !strings.HasSuffix(path, "_test.go") {
			for _, link := range manualPath.FindAllStringSubmatch(text, -1) {
				follow(path, filepath.Join("../../..", link[1]), link[2])
			}
		}
	})
	if links < 300 {
		t.Errorf("only %d links were found", links)
	}
}

func TestContentsListEveryPage(t *testing.T) {
	t.Parallel()
	contents := string(readFile(t, "../../../docs/README.md"))
	walk(t, ".md", func(path, _ string) {
		name, ok := strings.CutPrefix(path, "../../../docs/")
		switch {
		case !ok || name == "README.md":
		case !strings.Contains(name, "/"):
			t.Errorf("move docs/%s into one of the folders", name)
		case !strings.Contains(contents, "("+name+")"):
			t.Errorf("docs/README.md does not list %s", name)
		}
	})
}

func TestManualCitesTestsThatExist(t *testing.T) {
	t.Parallel()
	exists := map[string]bool{}
	declaration := regexp.MustCompile(`func (Test\w+)`)
	walk(t, ".go", func(_, text string) {
		for _, test := range declaration.FindAllStringSubmatch(text, -1) {
			exists[test[1]] = true
		}
	})
	for _, name := range regexp.MustCompile(`\bTest[A-Z]\w+`).FindAll(codeBlock.ReplaceAll(manual(t), nil), -1) {
		if !exists[string(name)] {
			t.Errorf("the manual cites %s, which does not exist", name)
		}
	}
}
