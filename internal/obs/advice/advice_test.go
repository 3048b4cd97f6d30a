package advice

import (
	"context"
	"crypto/rand"
	stdlog "log"
	"log/slog"
	"strings"
	"testing"

	"github.com/rs/zerolog"

	"jetmesh/internal/lab/testkit/logtest"
)

func TestOnlyTheListedCodesAreIgnored(t *testing.T) {
	t.Setenv(Variable, "of-another-release, key-reused,small")
	var log logtest.Log
	KeyReused.Warn(new(zerolog.New(&log))).Msg("ignored")
	SmallPool.Warn(new(zerolog.New(&log))).Msg("given")
	if log.Has("ignored") || !log.Has(`"warn"`, `"advice_code":"small-pool"`, "given") {
		t.Errorf("the log is %q", &log)
	}
}

func TestAdviceGoesToTheNearestConfiguredLogger(t *testing.T) {
	var ofSlog, first, second, ofContext, ofTest logtest.Log
	expect := func(ctx context.Context, name string, want *logtest.Log) {
		t.Helper()
		place := rand.Text()
		for range 2 {
			OwnEvent.WarnOnce(ctx, place).Msg(place)
		}
		if n := strings.Count(want.String(), place); n != 1 {
			t.Errorf("%s got the advice %d times, want once", name, n)
		}
	}
	defer stdlog.SetOutput(stdlog.Writer())
	defer slog.SetDefault(slog.Default())
	slog.SetDefault(slog.New(slog.NewTextHandler(&ofSlog, nil)))
	test := &Test{Log: zerolog.New(&ofTest)}
	defer test.Watch("pool")()
	inTest, stopTest := Receive(On(t.Context(), "pool"), test.Log)
	defer stopTest()
	expect(inTest, "the pool's test", &ofTest)
	expect(On(t.Context(), "another pool"), "slog's default", &ofSlog)

	_, stopFirst := Receive(t.Context(), zerolog.New(&first))
	handling, stopSecond := Receive(t.Context(), zerolog.New(&second))
	defer stopSecond()
	expect(t.Context(), "the oldest component", &first)
	expect(handling, "the handler's component", &second)
	expect(zerolog.New(&ofContext).WithContext(handling), "the context", &ofContext)
	stopFirst()
	expect(t.Context(), "the remaining component", &second)
}
