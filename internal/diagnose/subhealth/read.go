package subhealth

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/jackc/pgerrcode"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"

	"jetmesh/internal/diagnose/lasterror"
	"jetmesh/internal/diagnose/topicwatch"
	"jetmesh/internal/engine"
	"jetmesh/internal/engine/ledger"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/engine/registry"
	"jetmesh/internal/engine/view"
	"jetmesh/internal/operator"
	"jetmesh/internal/pg/readcommitted"
	"jetmesh/internal/retry"
	"jetmesh/internal/upkeep"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/webhook"
)

// Sources are the places from which [Read] takes facts.
type Sources struct {
	Mesh *mesh.Mesh
	// Failures spares Read a scan of the failure records. It may be nil.
	Failures *view.View
	// DB has its outbox's postponed events, and the errors of processes that cannot reach NATS. It may be nil.
	DB     *pgxpool.Pool
	Schema outbox.Schema
	// Timeout bounds Read; default 5s. What takes longer stays unread.
	Timeout time.Duration
}

// Read gathers the facts about subs. It counts failure records, so it misses the failed events from before a lost
// store, and the postponed events of any outbox but that of DB.
func Read(ctx context.Context, from Sources, subs []meshtype.SubscriptionState) *Facts {
	ctx, cancel := context.WithTimeout(ctx, cmp.Or(from.Timeout, 5*time.Second))
	defer cancel()
	m := from.Mesh
	f := &Facts{Now: m.Now()}
	f.SetDurables(subs)
	var mu sync.Mutex
	var reading sync.WaitGroup
	read := func(fact string, do func() error) {
		reading.Go(func() {
			if do() != nil {
				mu.Lock()
				defer mu.Unlock()
				f.Unread = append(f.Unread, fact)
			}
		})
	}
	reading.Go(func() { f.Oldest = ReadOldest(ctx, m, subs, nil) })
	read("relays", func() (err error) {
		f.NoRelay, err = NoRelayRuns(ctx, m)
		return err
	})
	read("processes", func() error {
		processes, err := upkeep.Processes(ctx, m)
		if err != nil {
			return err
		}
		f.SetProcesses(processes)
		f.Errors, err = ErrorsInNATS(ctx, m)
		briefly, cancel := context.WithTimeout(ctx, time.Second)
		defer cancel()
		inTable, _ := ErrorsInTable(briefly, from.DB, from.Schema) // NATS must be enough for a verdict
		f.Errors = lasterror.Fold(append(f.Errors, inTable...))
		return err
	})
	read("restores", func() (err error) {
		if f.Losses, err = ReadLosses(ctx, m); err == nil {
			f.Rewinds, err = ReadRewinds(ctx, m)
		}
		return err
	})
	read("subscribers", func() error {
		known, err := topicwatch.ReadMesh(ctx, m)
		f.SetSubscribers(known)
		return err
	})
	read("failed events and webhooks", func() (err error) {
		err = errors.Join(f.readEndpoints(ctx, m), f.readFailures(ctx, from))
		queues, queuesErr := ReadQueues(ctx, m, &Facts{Now: f.Now, Failures: f.Failures, Endpoints: f.Endpoints})
		f.Queues = queues
		return errors.Join(err, queuesErr)
	})
	var postponed []operator.FailureGroup
	read("postponed events", func() (err error) {
		postponed, err = failureRows(ctx, from)
		// Events are held only behind a failed row or a message, so an idle mesh is spared the query.
		if err != nil || len(postponed) > 0 || slices.ContainsFunc(subs, func(s meshtype.SubscriptionState) bool { return s.Lag() > 0 }) {
			read("held events", func() (err error) {
				f.Held, err = readHeld(ctx, from)
				return err
			})
		}
		return err
	})
	reading.Wait()
	f.addPostponed(postponed, subs)
	slices.Sort(f.Unread)
	return f
}

func (f *Facts) readFailures(ctx context.Context, from Sources) (err error) {
	if from.Failures != nil {
		f.Failures, err = CountFailures(from.Failures)
		return err
	}
	f.Failures = map[string]Failures{}
	return engine.Of(from.Mesh).Ledger.EachRecord(ctx, func(r *meshtype.Record, _ uint64) {
		n := f.Failures[r.Subscription]
		if r.Status == meshtype.RecordFailed && r.Exhausted {
			n.Exhausted++
		} else if r.Status == meshtype.RecordFailed {
			n.Retrying++
			n.NoteRetrying(r.ErrorCode, r.CreatedAt)
			n.Overtime.Add(r)
			if r.WaitsInOutbox {
				n.Postponed++
			}
			if ledger.IsPostponed(r) {
				n.Planned++
			}
		}
		f.Failures[r.Subscription] = n
	})
}

func failureRows(ctx context.Context, from Sources) ([]operator.FailureGroup, error) {
	if from.DB == nil {
		return nil, nil
	}
	groups, _, err := operator.Schema(from.Schema).FailureGroups(ctx, from.DB, operator.GroupFilter{})
	if isMissingOrDenied(err) {
		return nil, nil
	}
	return groups, err
}

// addPostponed adds the events that wait in their rows, as far as they outnumber those whose records say so.
func (f *Facts) addPostponed(groups []operator.FailureGroup, subs []meshtype.SubscriptionState) {
	inRows, planned := map[string]int{}, map[string]int{}
	for _, g := range groups {
		if g.Postponed == 0 {
			continue
		}
		owns := func(s meshtype.SubscriptionState) bool {
			return s.Durable != nil && slices.Contains(s.Consumers, g.Consumer)
		}
		if i := slices.IndexFunc(subs, owns); i >= 0 {
			n := f.Failures[subs[i].Name]
			inRows[subs[i].Name] += g.Postponed
			unrecorded := max(inRows[subs[i].Name]-n.Postponed, 0)
			n.Retrying += unrecorded
			n.Postponed += unrecorded
			planned[subs[i].Name] += g.Planned
			n.Planned = max(n.Planned, planned[subs[i].Name])
			n.NoteRetrying(g.ErrorCode, g.FirstSeenAt)
			f.Failures[subs[i].Name] = n
		}
	}
}

// isMissingOrDenied reports whether the database lacks jetmesh's tables, or its user a grant.
func isMissingOrDenied(err error) bool {
	pg, ok := errors.AsType[*pgconn.PgError](err)
	return ok && (strings.HasPrefix(pg.Code, "42") || pg.Code == pgerrcode.InvalidSchemaName)
}

// CountFailures counts the failure records in a view. If the view is stale, it also returns an error.
func CountFailures(view *view.View) (map[string]Failures, error) {
	all := map[string]Failures{}
	overtime := view.Overtime()
	groups, fresh := view.GroupsBeside(meshtype.RecordFilter{Status: meshtype.RecordFailed}, nil)
	for _, g := range groups {
		n := all[g.Subscription]
		n.Retrying += g.Retryable
		n.Postponed += g.InOutbox
		n.Planned += g.Planned
		n.Overtime = overtime[g.Subscription]
		if g.Retryable > g.Planned {
			n.NoteRetrying(g.ErrorCode, g.FirstSeenAt)
		}
		n.Exhausted += g.Total - g.Retryable
		all[g.Subscription] = n
	}
	if fresh.Stale {
		return all, errors.New("the failure records are out of date")
	}
	return all, nil
}

func (f *Facts) readEndpoints(ctx context.Context, m *mesh.Mesh) error {
	states, err := webhook.NewStates(m).All(ctx)
	if err != nil {
		return err
	}
	f.Endpoints = map[string][]Endpoint{}
	for _, s := range states {
		f.Endpoints[s.Subscription] = append(f.Endpoints[s.Subscription], EndpointOf(s))
	}
	return nil
}

// ErrorsInNATS returns the reports of failing processes that reach NATS.
func ErrorsInNATS(ctx context.Context, m *mesh.Mesh) ([]lasterror.Report, error) {
	return lasterror.InNATS(ctx, engine.Of(m).Registry.Checkpoints.Bucket, m.Now())
}

// ErrorsInTable returns the reports of failing processes that reach only Postgres. It finds none without a pool, the
// table or a grant on it, because the other facts need none of these.
func ErrorsInTable(ctx context.Context, db *pgxpool.Pool, schema outbox.Schema) ([]lasterror.Report, error) {
	if db == nil {
		return nil, nil
	}
	return ReadErrorsInTable(ctx, readcommitted.DB{Pool: db}, schema)
}

// ReadErrorsInTable is like [ErrorsInTable], through the caller's transaction. A missing table or grant aborts that.
func ReadErrorsInTable(ctx context.Context, db readcommitted.Querier, schema outbox.Schema) (reports []lasterror.Report, err error) {
	err = db.QueryRow(ctx, schema.SQL(lasterror.InTableSQL)).Scan(&reports)
	if isMissingOrDenied(err) {
		return nil, nil
	}
	for i := range reports {
		reports[i].InTable = true
	}
	return reports, err
}

// NoRelayRuns reports whether no relay of the mesh reads outcomes. It looks several times, because one look could fall
// between two pull requests.
func NoRelayRuns(ctx context.Context, m *mesh.Mesh) (bool, error) {
	const looks, pause = 3, 50 * time.Millisecond
	for look := range time.Duration(looks) {
		if err := retry.Sleep(ctx, look*pause); err != nil {
			return false, err
		}
		readers, err := engine.Of(m).Registry.OutcomeReaders(ctx)
		if err != nil || slices.ContainsFunc(readers, func(r registry.OutcomeReader) bool { return r.Waiting > 0 }) {
			return false, err
		}
	}
	return true, nil
}
