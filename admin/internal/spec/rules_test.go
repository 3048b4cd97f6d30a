package spec

import (
	"os"
	"regexp"
	"strings"
	"testing"
)

func TestEveryPatternHasWords(t *testing.T) {
	t.Parallel()
	document, err := os.ReadFile("../../openapi.yaml")
	patterns := regexp.MustCompile(`pattern: '([^']+)'`).FindAllStringSubmatch(string(document), -1)
	if len(patterns) == 0 {
		t.Fatalf("found no patterns: %v", err)
	}
	for _, p := range patterns {
		if strings.Contains(patternRule(p[1]), p[1]) {
			t.Errorf("patternRules lacks %s", p[1])
		}
	}
}
