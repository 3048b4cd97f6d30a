package repotest

import (
	"regexp"
	"testing"
)

// The oldest version that works is another matter: CI tests it, but nobody should install it.
func TestShippedAndRecommendedNATSIsTheTestedSeries(t *testing.T) {
	tested := regexp.MustCompile(`nats-server/v2 v(2\.\d+)\.`).FindSubmatch(readFile(t, "../../../go.mod"))[1]
	named := regexp.MustCompile(`(?:\bnats:|nats-server/v2[ @]v|install NATS )(2\.\d+|latest)`)
	found := map[string]bool{}
	walk(t, ".md .yaml .yml .conf .sh .mod", func(path, text string) {
		for _, m := range named.FindAllStringSubmatch(text, -1) {
			found[path] = true
			if m[1] != string(tested) {
				t.Errorf("%s has %q, but go.mod has NATS %s", path, m[0], tested)
			}
		}
	})
	for _, file := range []string{"deploy/compose.yaml", "docs/operating/install.md"} {
		if !found["../../../"+file] {
			t.Errorf("%s names no series of NATS", file)
		}
	}
}
