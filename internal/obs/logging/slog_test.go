package logging

import (
	"context"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"jetmesh/internal/lab/testkit/logtest"
)

type requestKey struct{}

// withRequest adds a value of the context to each record, as handlers for tracing do.
type withRequest struct{ slog.Handler }

func (h withRequest) Handle(ctx context.Context, r slog.Record) error {
	r.Add("request", ctx.Value(requestKey{}))
	return h.Handler.Handle(ctx, r)
}

func TestSlogGetsEachEntrysContext(t *testing.T) {
	var out logtest.Log
	log := FromSlog(slog.New(withRequest{slog.NewTextHandler(&out, nil)}))
	var wg sync.WaitGroup
	for i := range 50 {
		wg.Go(func() {
			own := log.With().Ctx(context.WithValue(t.Context(), requestKey{}, i)).Logger()
			own.Info().Int("n", i).Msg("sent")
		})
	}
	wg.Wait()
	lines := regexp.MustCompile(`msg=sent n=(\d+) request=(\d+)\n`).FindAllStringSubmatch(out.String(), -1)
	if len(lines) != 50 || slices.ContainsFunc(lines, func(m []string) bool { return m[1] != m[2] }) {
		t.Errorf("got %s, want 50 lines whose request is their n, without other fields", out.String())
	}
	log.Info().Msg("idle")
	if !out.Has("msg=idle request=<nil>") {
		t.Errorf("got %s, want the last line without a request", out.String())
	}
}

func TestSlogGetsDurationsAsDurations(t *testing.T) {
	var out logtest.Log
	log := FromSlog(slog.New(slog.NewTextHandler(&out, nil)))
	log.Warn().Dur("after", 1500*time.Microsecond).Dur("pause", 90*time.Second).Str("by", "ann").Int("events", 3).Msg("late")
	if want := "after=1.5ms by=ann events=3 pause=1m30s"; !out.Has(want) {
		t.Errorf("got %s, want %s", out.String(), want)
	}
}

func TestDurationKeysAreThoseInTheSource(t *testing.T) {
	field := regexp.MustCompile(`[.\t](Dur|U?[iI]nt\d*|Float\d+)\("(\w+)",`)
	err := filepath.WalkDir("../../..", func(path string, d fs.DirEntry, err error) error {
		if err == nil && d.IsDir() && slices.Contains([]string{".git", "node_modules", "cmd", "examples", "lab", "tools"}, d.Name()) {
			return filepath.SkipDir
		}
		if err != nil || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
			return err
		}
		source, err := os.ReadFile(path)
		for _, m := range field.FindAllStringSubmatch(string(source), -1) {
			if listed := slices.Contains(durationKeys, m[2]); listed != (m[1] == "Dur") {
				t.Errorf("%s writes %s with %s: durationKeys must list the keys of Dur, and of no other number", path, m[2], m[1])
			}
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}
