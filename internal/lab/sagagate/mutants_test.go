//go:build unix

package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// The gate runs rarely. This test tells at once when a change to package saga outdates a mutant.
func TestEveryMutantAppliesAndNamesATest(t *testing.T) {
	t.Chdir("../../..")
	files, err := filepath.Glob("saga/*_test.go")
	if err != nil {
		t.Fatal(err)
	}
	var source strings.Builder
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		source.Write(text)
	}
	for _, m := range mutants {
		if _, err := m.overlay(t.TempDir()); err != nil {
			t.Errorf("%s: %v", m.element, err)
		}
		if !strings.Contains(source.String(), "func "+m.test+"(") {
			t.Errorf("%s: there is no %s", m.element, m.test)
		}
	}
}
