package repotest

import (
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// citation matches a test's name in a line of Markdown. Without a package, the line's previous one applies.
var citation = regexp.MustCompile("(?:`([a-z/]+)` )?\\b(Test[A-Z]\\w+)")

// promises returns the part of the manual's page that makes promises. Up to "Sizes", the page lists only limits.
func promises(t *testing.T) string {
	t.Helper()
	_, page, _ := strings.Cut(string(readFile(t, "../../../docs/reference/promises.md")), "\n## Sizes\n")
	return page
}

func testsOfPromises(t *testing.T) string {
	t.Helper()
	return string(readFile(t, "testdata/promises.md"))
}

// slowTests returns the names of the tests that only make slow runs.
func slowTests(t *testing.T) map[string]bool {
	t.Helper()
	marked, names := regexp.MustCompile(`(?m)^//test:slow\n(?://.*\n)*func (\w+)`), map[string]bool{}
	walk(t, ".go", func(_, text string) {
		for _, match := range marked.FindAllStringSubmatch(text, -1) {
			names[match[1]] = true
		}
	})
	return names
}

func TestEachPromiseHasATest(t *testing.T) {
	t.Parallel()
	tested := testsOfPromises(t)
	slow := slowTests(t)
	link := regexp.MustCompile(`\[([^]]*)\]\([^)]*\)`)
	bold := regexp.MustCompile(`(?m)^\*\*(.+?)\*\*`).FindAllStringSubmatch(promises(t), -1)
	for _, match := range bold {
		promise := link.ReplaceAllString(match[1], "$1")
		_, lines, _ := strings.Cut(tested, "\n### "+promise+"\n")
		lines, _, _ = strings.Cut(lines, "\n#")
		if first := citation.FindStringSubmatch(lines); first == nil || first[1] == "" {
			t.Errorf("testdata/promises.md names no package and test under the heading %q", promise)
		}
		if !slices.ContainsFunc(citation.FindAllStringSubmatch(lines, -1), func(m []string) bool { return !strings.HasPrefix(m[2], "TestSoak") && !slow[m[2]] }) {
			t.Errorf("make check runs none of the tests of %q", promise)
		}
	}
	if len(bold) < 50 {
		t.Errorf("found %d promises, want at least 50", len(bold))
	}
}

func TestCitedTestsExist(t *testing.T) {
	sources := map[string]string{}
	testsOf := func(pkg string) string {
		if _, read := sources[pkg]; !read {
			files, err := filepath.Glob(filepath.Join("../../..", pkg, "*_test.go"))
			if err != nil {
				t.Fatal(err)
			}
			var all strings.Builder
			for _, name := range files {
				all.Write(readFile(t, name))
			}
			sources[pkg] = all.String()
		}
		return sources[pkg]
	}
	cited := 0
	for row := range strings.Lines(string(manual(t)) + testsOfPromises(t)) {
		pkg := ""
		for _, match := range citation.FindAllStringSubmatch(row, -1) {
			if match[1] != "" {
				pkg = match[1]
			}
			if pkg == "" {
				continue
			}
			cited++
			if !strings.Contains(testsOf(pkg), "\nfunc "+match[2]+"(") {
				t.Errorf("%s is cited, but package %s does not have it", match[2], pkg)
			}
		}
	}
	if cited < 100 {
		t.Errorf("found %d citations, want at least 100", cited)
	}
}
