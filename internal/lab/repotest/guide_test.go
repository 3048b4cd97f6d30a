package repotest

import (
	"regexp"
	"strings"
	"testing"
)

var (
	goBlock  = regexp.MustCompile("(?s)```go\n(.*?)```")
	listItem = regexp.MustCompile(`(?m)^([-*]|\d+\.) `)
)

// guide visits the pages of the guide, except the tutorial: cmd/jetmesh has a test that follows it step by step.
func guide(t *testing.T, visit func(path, text string)) {
	t.Helper()
	pages := 0
	walk(t, ".md", func(path, text string) {
		if strings.HasPrefix(path, "../../../docs/guide/") && !strings.HasSuffix(path, "/tutorial.md") {
			pages++
			visit(path, text)
		}
	})
	if pages < 10 {
		t.Errorf("the guide has only %d pages", pages)
	}
}

func TestGuideShowsCodeThatIsCompiled(t *testing.T) {
	t.Parallel()
	words := func(text string) string { return strings.Join(strings.Fields(text), " ") }
	var code strings.Builder
	walk(t, ".go", func(path, text string) {
		if within(strings.TrimPrefix(path, "../../../"), "examples/guide", "examples/recipes") {
			code.WriteString(words(strings.ReplaceAll(text, "s.Box", "box"))) // the recipes keep their client in a struct
		}
	})
	guide(t, func(path, text string) {
		for _, block := range goBlock.FindAllStringSubmatch(text, -1) {
			if !strings.Contains(code.String(), words(block[1])) {
				t.Errorf("%s shows code that neither examples/guide nor examples/recipes has:\n%s", path, block[1])
			}
		}
		if strings.Contains(text, "MaxRetries") {
			t.Errorf("%s uses MaxRetries: the guide teaches MaxAttempts", path)
		}
	})
}

// Further pitfalls belong in the reference, so that a reader still finds the usual ones.
func TestGuidePageHasAtMostFourPitfalls(t *testing.T) {
	t.Parallel()
	sections := 0
	guide(t, func(path, text string) {
		_, section, found := strings.Cut(codeBlock.ReplaceAllString(text, ""), "\n## What can go wrong\n")
		if !found {
			return
		}
		sections++
		section, _, _ = strings.Cut(section, "\n## ")
		if n := len(listItem.FindAllString(section, -1)); n > 4 {
			t.Errorf("%s has %d pitfalls, want at most 4: move the others to the reference", path, n)
		}
	})
	if sections < 10 {
		t.Errorf(`only %d pages have the section "What can go wrong"`, sections)
	}
}
