package saga_test

import (
	"errors"
	"os"
	"strings"
	"testing"

	"jetmesh/internal/lab/testkit/leaktest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/internal/lab/testkit/tier"
)

func TestMain(m *testing.M) {
	tier.MaybeChildMain()
	code := leaktest.Run(func() int { return pgtest.Run(m) })
	if code == 0 {
		report()
	}
	os.Exit(code)
}

var errAway = errors.New("the participant is away")

func expectError(t *testing.T, what string, err error, says string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), says) {
		t.Errorf("%s: the error is %v, want %q", what, err, says)
	}
}

// fail makes a saga that nobody can undo.
func (w *world) fail(modes ...string) *order {
	w.t.Helper()
	o := w.order("rule", modes...)
	if _, err := execute(w.t.Context(), w.executor(), o); told(err) != toldLeft {
		w.t.Fatal(err)
	}
	return o
}
