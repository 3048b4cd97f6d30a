package repotest

import (
	"go/scanner"
	"go/token"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// retiredWords maps phrases that users should not see to their replacements. docs/reference/concepts.md lists the states.
var retiredWords = map[string]string{
	`gave (it |them )?up|failed for good|(event|webhook|command)s? (\w+ )?given up|given up by|those that were given up`: "exhausted",
	`(needs?|waits?) (for )?a person`:                      "needs attention",
	`(retried|tried again|goes on) by (itself|themselves)`: "retrying",
	`stands in the audit log`:                              "Recorded in the audit log",
	`common life|its (whole )?life\b`:                      "Timeline",
	`not alone\?`:                                          "Similar failures",
	`way of an event`:                                      "Pipeline",
	`none works`:                                           "No active relay",
	`all like these`:                                       "Select all matching",
	`\} fails: `:                                           "TYPE is failing in CONSUMER",
	`none fails|is like that`:                              "No matching events",
	`\bonce handlers?\b|made with outbox\.once`:            "transactional handler",
	`dead-lettered|(is|becomes) a dead letter|failed permanently`:                               "exhausted",
	`(cannot|can never|known to|waiting to) be published|not being published|backlog published`: "sent",
	`published again[,.;"]|republish(es|ing)\b|republished events`:                              "sent again",
}

func TestRetiredWordsStayOut(t *testing.T) {
	t.Parallel()
	patterns := map[*regexp.Regexp]string{}
	for pattern, instead := range retiredWords {
		patterns[regexp.MustCompile(pattern)] = instead
	}
	eachSource(t, []string{".go", ".ts", ".tsx"}, func(path string, source []byte) {
		if strings.HasSuffix(path, "_test.go") {
			return
		}
		text := strings.ToLower(visibleText(filepath.Ext(path), source))
		for pattern, instead := range patterns {
			for _, found := range pattern.FindAllString(text, -1) {
				t.Errorf("%s says %q: write %q instead", path, found, instead)
			}
		}
	})
}

// The two words may be on two lines of a comment, or of a page.
var (
	unnamedRelease       = regexp.MustCompile(`(?i)\b(first|second|third|older|earlier)( |\n\s*(//|#|\*) *)releases?\b`)
	unnamedReleaseInPage = regexp.MustCompile(`(?i)\b(first|second|third|older|earlier)\s+releases?\b`)
)

func TestReleasesAreCalledByTheirNumbers(t *testing.T) {
	t.Parallel()
	eachSource(t, []string{".go", ".ts", ".tsx", ".yaml", ".md"}, func(path string, source []byte) {
		pattern := unnamedRelease
		if filepath.Ext(path) == ".md" {
			pattern = unnamedReleaseInPage
		}
		for _, found := range pattern.FindAll(source, -1) {
			t.Errorf(`%s says %q: write the number, as in "release 0.2" or "a relay before 0.3"`, path, found)
		}
	})
}

// eachSource visits the repository's files with these extensions, and fails if it finds none of one. It leaves out the
// migrations, whose checksums must not change.
func eachSource(t *testing.T, extensions []string, visit func(path string, source []byte)) {
	t.Helper()
	visited := map[string]int{}
	err := filepath.WalkDir("../../..", func(path string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if d.IsDir() && (d.Name() == "node_modules" || d.Name() == "testdata" || d.Name() == ".git" || filepath.ToSlash(path) == "../../../internal/outbox/schema/migrations") {
			return filepath.SkipDir
		}
		ext := filepath.Ext(path)
		if !slices.Contains(extensions, ext) || strings.HasSuffix(path, ".d.ts") {
			return nil
		}
		source, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		visited[ext]++
		visit(path, source)
		return nil
	})
	if err != nil || len(visited) != len(extensions) {
		t.Fatalf("visited %v, want files of each of %v: %v", visited, extensions, err)
	}
}

var scriptComment = regexp.MustCompile(`(?s:/\*\*.*?\*/)|(?m:(^|\s)// .*$)`)

// visibleText returns the string literals of a Go file, or a TypeScript file without its comments.
func visibleText(ext string, source []byte) string {
	if ext != ".go" {
		return scriptComment.ReplaceAllString(string(source), "")
	}
	var s scanner.Scanner
	s.Init(token.NewFileSet().AddFile("", -1, len(source)), source, nil, 0)
	var text strings.Builder
	for {
		switch _, kind, literal := s.Scan(); kind {
		case token.EOF:
			return text.String()
		case token.STRING:
			text.WriteString(literal + "\n")
		}
	}
}
