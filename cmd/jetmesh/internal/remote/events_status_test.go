package remote

import (
	"fmt"
	"strings"
	"testing"
)

func TestStatusTakesStatesAndStatusesInAnyCombination(t *testing.T) {
	t.Parallel()
	for flag, want := range map[string]string{
		"pending,in-flight,handled":  "status [pending dispatching dispatched]",
		"retrying":                   "status [failed] exhausted false",
		"retrying,exhausted,skipped": "status [failed skipped]",
		"waiting":                    "state [waiting]",
		"exhausted,skipped":          "state [exhausted skipped]",
		"scheduled,failing,handled":  "state [scheduled retrying exhausted handled]",
		"pending,waiting,running":    "state [waiting running]",
		"pending,exhausted":          "status [pending failed] state [waiting exhausted]",
		"pending,running":            "use waiting",
		"waiting,stuck":              `not "stuck"`,
	} {
		var err error
		f, ok := filterByStatus(statusWords(flag))
		if !ok {
			f, err = filterByState(statusWords(flag))
		}
		got := strings.NewReplacer("status [] ", "", " state []", "").Replace(fmt.Sprint("status ", f.statuses, " state ", f.states))
		if f.exhausted != nil {
			got += fmt.Sprint(" exhausted ", *f.exhausted)
		}
		if err == nil && got != want || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("--status %s: got %s and error %v, want %s", flag, got, err, want)
		}
	}
}
