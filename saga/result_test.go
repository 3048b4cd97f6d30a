//go:build full

package saga_test

import (
	"crypto/rand"
	"testing"

	"github.com/rs/zerolog"

	"jetmesh/internal/lab/testkit/logtest"
	"jetmesh/internal/obs/advice"
	"jetmesh/saga"
)

func TestResultThatDoesNotSurviveJSONIsWarnedOf(t *testing.T) {
	t.Parallel()
	type money struct{ cents int }
	type bill struct {
		Receipt string
		Total   money
	}
	s := newShop(t)
	var log logtest.Log
	x := s.executor()
	inKit := (&advice.Test{Log: zerolog.New(&log)}).Context(t.Context())
	for field, result := range map[string]any{".Total.cents": &bill{"R-1", money{100}}, ".*": &map[string]any{"id": int64(1<<53 + 1)}} {
		name := rand.Text() // a process warns once for each name
		if err := saga.Execute(inKit, x, saga.Work[*order]{Name: name, ID: "a", Request: "ada", Aggregate: new(order), Result: result, Save: saveNothing[*order]}); err != nil {
			t.Fatal(err)
		}
		if !log.Has(`"warn"`, "Work.Result", name, field) {
			t.Errorf("got the log %s, want a warning of %s", log.String(), field)
		}
	}
}
