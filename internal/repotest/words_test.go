package repotest

import (
	"go/scanner"
	"go/token"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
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
}

func TestRetiredWordsStayOut(t *testing.T) {
	t.Parallel()
	patterns := map[*regexp.Regexp]string{}
	for pattern, instead := range retiredWords {
		patterns[regexp.MustCompile(pattern)] = instead
	}
	checked := map[string]int{}
	err := filepath.WalkDir("../..", func(path string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if d.IsDir() && (d.Name() == "node_modules" || d.Name() == "testdata" || d.Name() == ".git") {
			return filepath.SkipDir
		}
		ext := filepath.Ext(path)
		if ext != ".go" && ext != ".ts" && ext != ".tsx" || strings.HasSuffix(path, "_test.go") || strings.HasSuffix(path, ".d.ts") {
			return nil
		}
		source, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		checked[ext]++
		text := strings.ToLower(visibleText(ext, source))
		for pattern, instead := range patterns {
			for _, found := range pattern.FindAllString(text, -1) {
				t.Errorf("%s says %q: write %q instead", path, found, instead)
			}
		}
		return nil
	})
	if err != nil || checked[".go"] == 0 || checked[".tsx"] == 0 {
		t.Fatalf("checked %v: %v", checked, err)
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
