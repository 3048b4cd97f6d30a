//go:build full

package saga_test

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"sync"
	"testing"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/lab/testkit/promtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/saga"
)

// request is a new order under a request's id.
func (s *shop) request(id, fail string, modes ...string) saga.Work[*order] {
	w := s.order(fail, modes...).command()
	w.Name = "place-order"
	w.ID = id
	w.Request = "ada"
	w.Result = &w.Aggregate.answers
	return w
}

func TestRepeatedRequestGetsTheOutcomeOfTheFirst(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	x := s.executor()
	repeat := func(id string) ([]string, error) {
		w := s.request(id, "", ok)
		w.Logic = func(context.Context, *order) error { t.Errorf("%s ran again", id); return errSave }
		err := saga.Execute(t.Context(), x, w)
		return w.Aggregate.answers, err
	}
	for _, first := range []saga.Work[*order]{
		s.request("commits", "", ok, ok), s.request("without calls", ""), s.request("breaks a rule", "rule", ok),
		s.request("refused", "", refuse), s.request("conflict", "conflict", ok), s.request("not undone", "save", undoFails),
	} {
		want := saga.Execute(t.Context(), x, first)
		answers, err := repeat(first.ID)
		if want == nil {
			if err != nil || !slices.Equal(answers, first.Aggregate.answers) {
				t.Errorf("%s: %v, %v; want %v", first.ID, answers, err, first.Aggregate.answers)
			}
			continue
		}
		if e, is := errors.AsType[*saga.RepeatedError](err); !is || e.Cause == "" || !reflect.DeepEqual(saga.BrokenRules(err), saga.BrokenRules(want)) ||
			saga.IsNotApplied(err) != saga.IsNotApplied(want) || errors.Is(err, saga.ErrConflict) != errors.Is(want, saga.ErrConflict) {
			t.Errorf("%s: the repeat got %#v, want a RepeatedError that matches the first error, %v", first.ID, err, want)
		}
	}
	promtest.Check(t, promtest.Gather(t, x.Collector()), map[string]float64{
		`jetmesh_saga_executions_total{outcome="repeated"}`: 6, `jetmesh_saga_executions_total{outcome="committed"}`: 2,
	})

	slow := s.request("slow", "", ok)
	slow.Rules = func(context.Context, *order) error { _, err := repeat("slow"); return err }
	if err := saga.Execute(t.Context(), x, slow); !errors.Is(err, saga.ErrInProgress) {
		t.Errorf("a repeat while the first execution runs: %v, want ErrInProgress", err)
	}

	// These three are no repeats.
	expectError(t, "without calls", saga.Execute(t.Context(), x, s.request("rolled back", "save")), errSave.Error())
	renamed := s.request("commits", "")
	renamed.Name = "cancel-order"
	err := errors.Join(saga.Execute(t.Context(), x, s.request("rolled back", "")), saga.Execute(t.Context(), x, renamed),
		saga.Execute(t.Context(), s.executor(service("other")), s.request("commits", "")))
	if n := query[int](s.world, `select count(*) from orders`); err != nil || n != 2+3 {
		t.Errorf("got %d orders, error %v; want 5", n, err)
	}
	if page, err := (saga.Operator{DB: s.pool}).List(t.Context(), saga.Filter{RequestID: "commits"}, 0, ""); err != nil || len(page.Items) != 3 {
		t.Errorf("List by request id = %+v, %v; want 3 sagas", page, err)
	}

	expectError(t, "in memory", saga.Execute(t.Context(), s.executor(inMemory), s.request("a", "")), "InMemory cannot remember")
	renamed.Result = 7
	expectError(t, "a value as Result", saga.Execute(t.Context(), x, renamed), "must be a pointer")
}

//test:race
func TestConcurrentRequestsWithOneIDRunOnce(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	x := s.executor()
	for i, modes := range [][]string{{ok}, nil} {
		var wg, started sync.WaitGroup
		started.Add(4)
		for range 4 {
			w := s.request(fmt.Sprint(i), "", modes...)
			w.Logic = func(ctx context.Context, o *order) error {
				started.Done()
				started.Wait() // none has found another
				return o.place(ctx, o)
			}
			wg.Go(func() {
				if err := saga.Execute(t.Context(), x, w); err != nil && (modes == nil || !errors.Is(err, saga.ErrInProgress)) {
					t.Errorf("%v: Execute = %v, want nil, or ErrInProgress for a saga with calls", modes, err)
				}
			})
		}
		wg.Wait()
		s.expectCalls("four requests", int64(len(modes)), 0)
		if n := query[int](s.world, `select count(*) from orders`); n != i+1 {
			t.Errorf("%v: %d orders, want %d", modes, n, i+1)
		}
	}
}

func TestRequestWithoutCallsSurvivesALostAnswerOfCommit(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	p, through := newProxy(t, s.url)
	p.losing(func(_ int, request []byte) bool { return isCommit(request) })
	err := saga.Execute(t.Context(), s.executor(func(c *saga.Config) { c.Pool = s.connect(through) }), s.request("a", ""))
	if n := query[int](s.world, `select count(*) from orders`); err != nil || n != 1 {
		t.Errorf("got %d orders, error %v; want 1", n, err)
	}
}

func TestStoredSagasAndGrantsSurviveTheMigrationForRequests(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	conn := must(pgx.Connect(t.Context(), s.url))
	defer conn.Close(context.Background())
	o := s.order("rule", undoFails)
	expectError(t, "without an ID", saga.Execute(t.Context(), s.executor(), o.command()), "the relay continues")
	before := s.detail(o)
	if err := outbox.DefaultSchema.MigrateDown(t.Context(), conn, 3, false); err != nil {
		t.Fatal(err)
	}
	s.exec(`grant select, insert, update on mesh.saga to public`)
	expectError(t, "with an ID", saga.Execute(t.Context(), s.executor(), s.request("a", "", ok)), "jetmesh migrate up")
	expectError(t, "without an ID", saga.Execute(t.Context(), s.executor(), s.order("", ok).command()), "jetmesh migrate up")
	if err := outbox.Migrate(t.Context(), conn); err != nil {
		t.Fatal(err)
	}
	if after := s.detail(o); !reflect.DeepEqual(after, before) {
		t.Errorf("the saga was %+v, and is %+v", before, after)
	}
	if !query[bool](s.world, `select bool_and(has_table_privilege('public', 'mesh.saga_relay', p)) from unnest('{select,insert,update}'::text[]) p`) {
		t.Error("a service needs a new grant")
	}
	if err := saga.Execute(t.Context(), s.executor(), s.request("a", "", ok)); err != nil {
		t.Error(err)
	}
}

func TestBrokenRulesAreReadByField(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	u, second := s.executor().Unit(), s.order("").command()
	second.Rules = func(context.Context, *order) error {
		return fmt.Errorf("check: %w", errors.Join(&saga.RuleError{Field: "total", Message: "is odd"}, &saga.RuleError{Message: "the shop is closed"}))
	}
	saga.Add(u, s.order("rule", undoFails).command())
	saga.Add(u, second)
	want := map[string][]string{"total": {"is too big", "is odd"}, "": {"the shop is closed"}}
	if got := saga.BrokenRules(u.Commit(t.Context())).ByField(); !reflect.DeepEqual(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
	if saga.BrokenRules(errSave) != nil || saga.BrokenRules(nil) != nil {
		t.Error("other errors have broken rules")
	}
}

func TestRepeatThatCannotFillItsResultFails(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	x := s.executor()
	execute := func(id string, result any) error {
		w := s.request(id, "", ok)
		w.Result = result
		return saga.Execute(t.Context(), x, w)
	}
	type sale struct {
		Receipt string
		Code    int
	}
	type renamed struct {
		Number string
		Code   int
	}
	type added struct {
		sale
		Note string
	}
	if err := errors.Join(execute("a", &sale{"R-1", 4}), execute("a", new(added)), execute("a", new(struct{ Code int })), execute("a", nil), execute("b", nil)); err != nil {
		t.Errorf("repeats with a field more or less: %v", err)
	}
	expectError(t, "a renamed field", execute("a", new(renamed)), `lacks the stored "Receipt"`)
	expectError(t, "a new Result", execute("b", new(sale)), "stored no result")
	s.expectCalls("two requests", 2, 0)
}

func TestPurgeKeepsTheIDsOfOtherServices(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	for _, name := range []string{"books", "books2", "toys", ""} {
		x := s.executor(service(name), func(c *saga.Config) { c.ContextHeaders = []string{"tenant"} })
		if err := errors.Join(saga.Execute(t.Context(), x, s.request("a", "")), saga.Execute(mesh.WithHeader(t.Context(), "tenant", "acme"), x, s.request("b", ""))); err != nil {
			t.Fatal(err)
		}
	}
	s.exec(`update mesh.saga set id = ('00000000-0000' || substr(id::text, 14))::uuid, settled_at = now() - interval '8 days'`)
	for _, c := range []struct {
		relay *saga.Relay
		left  string
	}{
		{s.executor(service("books")).Relay(), "[] [books2] [toys]"},
		{s.executor(func(c *saga.Config) { c.Actions = nil }).Relay(), "[books2] [toys]"},
		{must(saga.NewRelay(saga.RelayConfig{Pool: s.pool})), ""}, // as in jetmesh serve
	} {
		err := c.relay.Purge(t.Context())
		left := query[string](s.world, `select coalesce(string_agg('[' || name || ']', ' ' order by name), '') from (select distinct split_part(service, '/', 1) as name from mesh.saga) s`)
		if err != nil || left != c.left {
			t.Errorf("left are the IDs of %q, want %q; %v", left, c.left, err)
		}
	}
}
