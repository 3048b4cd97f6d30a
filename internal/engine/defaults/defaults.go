package defaults

import (
	"context"
	"log/slog"
	"time"

	"github.com/rs/zerolog"

	"jetmesh/internal/engine/check"
	"jetmesh/internal/engine/travel"
	"jetmesh/internal/obs/logging"
)

// Values fill the settings that a program leaves zero. All are zero if the program names no release.
type Values struct {
	Release string
	Tenant  string // the header for FairBy and a saga's ContextHeaders

	RetryFor     time.Duration // of subscribers, the saga relay and commands
	Timeout      time.Duration // of subscribers and commands
	AwaitHandler time.Duration // of commands
	ClaimTimeout time.Duration // of commands

	SharePools    bool // transactional handlers leave a part of their pool to the application
	ReserveSlots  bool // with FairBy, some slots are kept for tenants that run nothing
	DurableSagas  bool // given a Pool and no Log
	DeriveFlowIDs bool // a flow that a handler starts again has its former step keys
	RunBridge     bool // command executors run the bridge and the sweeper
	LogToSlog     bool

	AwaitRepair    bool // ordered subscribers and flows wait after their database has lost work
	ExhaustClashes bool // an event is exhausted, not dropped, if a lost event has had its key
	AlertEarly     bool // two minutes of failures without a success need a person
	AwaitStreams   bool // a process that starts while streams are missing waits for them
	RestartRetries bool // a handler's postponement restarts RetryFor and the attempts
}

// Newest is the release whose defaults the guide recommends.
const Newest = "0.8"

var releases = map[string]Values{"0.7": of07(), "0.8": of08()}

func of07() Values {
	return Values{
		RetryFor:      23 * time.Hour, // longer than a night, and shorter than the day for which a flow waits for an undo
		Timeout:       30 * time.Second,
		AwaitHandler:  10 * time.Minute,
		ClaimTimeout:  time.Minute,
		SharePools:    true,
		ReserveSlots:  true,
		DurableSagas:  true,
		DeriveFlowIDs: true,
		RunBridge:     true,
		LogToSlog:     true,
	}
}

func of08() Values {
	v := of07()
	v.AwaitRepair = true
	v.ExhaustClashes = true
	v.AlertEarly = true
	v.RestartRetries = true
	v.AwaitStreams = true
	return v
}

// Of checks the fields of a mesh.Defaults, and returns its values. They are zero after an error.
func Of(release, tenant string) (Values, error) {
	if release == "" {
		release = Newest
	}
	v, known := releases[release]
	if !known {
		return Values{}, check.Errorf("defaults.release", `must be "0.8" or "0.7", not %.40q`, release)
	}
	if tenant != "" && (travel.List{tenant}).Check() != nil {
		return Values{}, check.Errorf("defaults.tenant", `must name a header that WithContextHeaders accepts, such as "tenant", not %.80q`, tenant)
	}
	v.Release = release
	v.Tenant = tenant
	return v, nil
}

// Logger returns the logger of a component that was given none. It logs warnings and errors.
func (v Values) Logger() zerolog.Logger {
	if v.LogToSlog {
		return logging.FromSlog(slog.Default()).Level(zerolog.WarnLevel)
	}
	return logging.Default()
}

type valuesKey struct{}

// With returns a context for the handlers that run with v.
func With(ctx context.Context, v Values) context.Context {
	return context.WithValue(ctx, valuesKey{}, v)
}

// From returns the values of the handler that got ctx. They are zero outside a handler.
func From(ctx context.Context) Values {
	v, _ := ctx.Value(valuesKey{}).(Values)
	return v
}
