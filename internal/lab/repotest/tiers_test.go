package repotest

import (
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

var (
	slowTier = regexp.MustCompile(`\A//go:build .*\b(full|soak)\b`)
	// childProcess matches the ways to start a process that the test kit cannot see.
	childProcess = regexp.MustCompile(`exec\.Command(Context)?\(|tooltest\.Build\(|natsd\.Start(Child|Self)\(|natscluster\.Start\(`)
	testFunction = regexp.MustCompile(`(?m)^func (Test\w+)`)
)

// walkQuick visits the test files of this module's quick tier.
func walkQuick(t *testing.T, visit func(path, text string)) {
	t.Helper()
	walk(t, ".go", func(path, text string) {
		path = strings.TrimPrefix(filepath.ToSlash(path), "../../../")
		if strings.HasSuffix(path, "_test.go") && !within(path, "tools", "examples/recipes") && !slowTier.MatchString(text) {
			visit(path, text)
		}
	})
}

func TestQuickTestsStartNoProcess(t *testing.T) {
	t.Parallel()
	walkQuick(t, func(path, text string) {
		if within(path, "internal/lab/repotest") { // these tests ask `go list` about the packages
			return
		}
		for _, call := range childProcess.FindAllString(text, -1) {
			t.Errorf("%s calls %s…): move that to a file that begins with //go:build full", path, call)
		}
	})
}

// make soak-tests finds its tests by their names, and no other target builds their files.
func TestEachTestOfTheSoakTierIsRun(t *testing.T) {
	t.Parallel()
	soakTier := regexp.MustCompile(`\A//go:build .*\bsoak\b`)
	walk(t, ".go", func(path, text string) {
		for _, test := range testFunction.FindAllStringSubmatch(text, -1) {
			if soakTier.MatchString(text) && !strings.HasPrefix(test[1], "TestSoak") && test[1] != "TestMain" {
				t.Errorf("no target runs %s in %s: begin its name with TestSoak", test[1], path)
			}
		}
	})
}

// go doc and pkg.go.dev read no file behind a build tag.
func TestExamplesAreInTheQuickTier(t *testing.T) {
	t.Parallel()
	walk(t, ".go", func(path, text string) {
		if slowTier.MatchString(text) && strings.Contains(text, "\nfunc Example") {
			t.Errorf("%s hides an example behind a build tag", path)
		}
	})
}

func TestEachSectionOfThePromisesHasAQuickTest(t *testing.T) {
	t.Parallel()
	quick := map[string]bool{}
	walkQuick(t, func(path, text string) {
		for _, test := range testFunction.FindAllStringSubmatch(text, -1) {
			quick[filepath.Dir(path)+" "+test[1]] = true
		}
	})
	tested := testsOfPromises(t)
	sections := regexp.MustCompile(`(?m)^## .*$`).FindAllString(promises(t), -1)
	for _, heading := range sections {
		_, section, _ := strings.Cut(tested, "\n"+heading+"\n")
		section, _, _ = strings.Cut(section, "\n## ")
		found := false
		pkg := ""
		for _, match := range citation.FindAllStringSubmatch(section, -1) {
			if match[1] != "" {
				pkg = match[1]
			}
			found = found || quick[pkg+" "+match[2]]
		}
		if !found {
			t.Errorf("testdata/promises.md cites no quick test under %q", heading)
		}
	}
	if len(sections) < 10 {
		t.Errorf("found only %d sections", len(sections))
	}
}
