package outbox

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pgerrcode"
	"github.com/rs/zerolog"

	"jetmesh/internal/engine"
	"jetmesh/internal/obs/advice"
	"jetmesh/internal/outbox/store"
	"jetmesh/internal/pg/anydriver"
	"jetmesh/internal/pg/pgoutage"
	"jetmesh/internal/recurring"
	"jetmesh/internal/retry"
	"jetmesh/mesh"
)

// Recurring is an event that is written or published on a schedule. See [Client.Recur] and [Client.SetRecurring].
type Recurring struct {
	// Name identifies the schedule in its outbox: 1 to 128 of A-Z a-z 0-9 . _ : -, beginning with a letter or digit.
	Name string
	// Cron has the five fields minute, hour, day, month and weekday, or is a word such as @daily. If it gives
	// both a day and a weekday, either is enough.
	Cron string
	// Zone is the time zone of Cron, such as Europe/Berlin; default UTC. A time that summer time skips occurs at the
	// change. One that it repeats occurs once.
	Zone string
	// Every replaces Cron with an interval of at least a second. It counts from 1970: an hour means on the hour.
	Every time.Duration

	// Event is published, or written if it has a Consumer. Each occurrence has an id and a trace of its own, the time
	// that it stands for as its Time, and the header [RecurringHeader]. Handlers get that Time in the schedule's Zone.
	Event mesh.Event

	// Missed says what happens after no relay has run for over a minute; default [MissedOne].
	Missed Missed
	// SkipUnsettled skips an occurrence while the previous event is neither handled nor skipped. That includes an
	// exhausted one.
	SkipUnsettled bool
}

// Missed is what a [Recurring] event does about the times that an outage has missed.
type Missed string

const (
	MissedOne  Missed = recurring.MissedOne  // one event, for the latest of them
	MissedAll  Missed = recurring.MissedAll  // an event for each
	MissedNone Missed = recurring.MissedNone // no event
)

const (
	// RecurringHeader has the name of the schedule that made an event.
	RecurringHeader = recurring.NameHeader
	// MissedHeader is the number of earlier times that an event stands for too, if there are any.
	MissedHeader = recurring.MissedHeader
)

// Recur declares recurring events. Give the result to the mesh like a subscription:
//
//	m.Handle(box.Recur(outbox.Recurring{Name: "nightly-report", Cron: "0 3 * * *", Zone: "Europe/Berlin", Event: ReportDue.New("sales", Report{})}))
//
// The outbox's relay makes one event for each occurrence, however many processes declare it, and also while none runs.
// A service's start refuses a schedule that is wrong.
//
// A changed schedule applies once its first process has started. After a rollback, the former one returns within five
// minutes. A schedule that is taken out of the code goes on, and jetmesh doctor names it until an operator removes it.
func (c Client[Tx]) Recur(schedules ...Recurring) mesh.Subscription {
	var errs []error
	var names []string
	definitions := make([]recurring.Definition, len(schedules))
	for i, r := range schedules {
		var err error
		if definitions[i], err = r.definition(); err != nil {
			errs = append(errs, fmt.Errorf("outbox: recurring event %.128q: %w", r.Name, err))
		}
		names = append(names, fmt.Sprintf("recurring event %.128q of schema %s", r.Name, string(c.schema)))
	}
	encoded, err := recurring.Encode(definitions)
	sub := engine.Task(names, func(ctx context.Context, log *zerolog.Logger, started func()) error {
		for _, d := range definitions {
			recurring.WarnIfMisleading(log, d.Name, d.Cron)
		}
		return c.keepDeclaring(ctx, log, encoded, started)
	})
	if err := errors.Join(append(errs, err)...); err != nil {
		sub = sub.Invalid(err)
	}
	return c.inbox().Bind(sub)
}

func (r Recurring) definition() (recurring.Definition, error) {
	_, err := recurring.Timing{Cron: r.Cron, Zone: r.Zone, Every: r.Every}.Parse()
	errs := []error{err, recurring.CheckName(r.Name)}
	require := func(ok bool, field, reason string) {
		if !ok {
			errs = append(errs, &mesh.FieldError{Field: field, Reason: reason})
		}
	}
	e, missed := r.Event, cmp.Or(r.Missed, MissedOne)
	require(slices.Contains([]Missed{MissedOne, MissedAll, MissedNone}, missed), "missed", "must be MissedOne, MissedAll or MissedNone")
	require(e.ID+e.IdempotencyKey+e.TraceID+e.TraceParent+e.TraceState == "" && e.Time.IsZero() && e.NotBefore.IsZero() && e.Debounce == mesh.Debounce{},
		"event", "must have no id, key, trace, time or Debounce: each occurrence gets its own")

	largest, to := e, outboxTarget
	largest.Headers = map[string]string{RecurringHeader: "name", MissedHeader: strings.Repeat("9", 146)}
	maps.Copy(largest.Headers, e.Headers)
	if e.Consumer == "" {
		to = topicLogTarget
	}
	sent, err := to.delivered(&largest)
	if err == nil {
		err = cmp.Or(sent.Validate(), sent.CheckSize(mesh.DefaultMaxPayload))
	}
	e.MaxRetries = cmp.Or(e.MaxAttempts, e.MaxRetries)
	headers, headersErr := store.HeadersColumn(&e)
	return recurring.Definition{
		Name: r.Name, Cron: recurring.Respell(r.Cron), Zone: r.Zone, Every: fmt.Sprintf("%.3f s", r.Every.Truncate(time.Millisecond).Seconds()), Missed: string(missed), SkipUnsettled: r.SkipUnsettled,
		Consumer: e.Consumer, EventType: e.Type, AggregateType: e.AggregateType, AggregateID: e.AggregateID, Payload: fmt.Sprintf(`\x%x`, e.Payload),
		ContentType: cmp.Or(e.ContentType, mesh.DefaultContentType), Headers: []byte(cmp.Or(headers, "{}")), MaxRetries: store.MaxRetriesColumn(&e),
	}, errors.Join(append(errs, err, headersErr)...)
}

// keepDeclaring declares the schedules until ctx ends. It fails only if Postgres refuses the first declaration.
func (c Client[Tx]) keepDeclaring(ctx context.Context, log *zerolog.Logger, definitions string, started func()) error {
	for starting, failures := true, 0; ; {
		declaring, cancel := context.WithTimeout(ctx, recurring.DeclareInterval)
		var late, replaced string
		err := c.inbox().Transact(declaring, func(_ Tx, tx anydriver.Conn) error {
			err := recurring.Declare(declaring, tx, c.schema, definitions, starting)
			if err == nil && !starting { // a relay may be starting too
				late, err = recurring.FirstLate(declaring, tx, c.schema, definitions)
			}
			if err == nil {
				replaced, err = recurring.FirstReplaced(declaring, tx, c.schema, definitions)
			}
			return err
		})
		cancel()
		if replaced != "" {
			advice.ReplacedSchedule.Warn(log).Str("name", replaced).Msg("another process has replaced the event of a schedule: finish the deploy, or give each schedule its own name")
		}
		if late != "" {
			log.Warn().Str("name", late).Msg("a recurring event is late: run a relay for its database")
		}
		pause := recurring.DeclareInterval
		switch code := store.SQLState(err); {
		case ctx.Err() != nil:
			return nil
		case err == nil:
			starting = false
			failures = 0
			started()
		case starting && (errors.As(err, new(*mesh.FieldError)) || strings.HasPrefix(code, "42") || strings.HasPrefix(code, "22") || code == pgerrcode.InvalidSchemaName):
			return fmt.Errorf("outbox: declare recurring events: %w", err)
		default:
			failures++
			pause = retry.Delay(failures, 100*time.Millisecond, 10*time.Second)
			if failures > 2 {
				pgoutage.Retry(*log, c.database(), err).Msg("cannot declare recurring events, retrying")
			}
		}
		if retry.Sleep(ctx, pause) != nil {
			return nil
		}
	}
}
