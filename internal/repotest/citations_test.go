package repotest

import (
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// citation matches a test's name in a table of the manual. Without a package, the row's previous one applies.
var citation = regexp.MustCompile("(?:`([a-z/]+)` )?\\b(Test[A-Z]\\w+)")

func TestCitedTestsExist(t *testing.T) {
	sources := map[string]string{}
	testsOf := func(pkg string) string {
		if _, read := sources[pkg]; !read {
			files, err := filepath.Glob(filepath.Join("../..", pkg, "*_test.go"))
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
	for row := range strings.Lines(string(manual(t))) {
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
				t.Errorf("the manual cites %s, which package %s does not have", match[2], pkg)
			}
		}
	}
	if cited < 100 {
		t.Errorf("found %d citations, want at least 100", cited)
	}
}
