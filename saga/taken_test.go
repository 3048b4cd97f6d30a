//go:build full

package saga_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"

	"jetmesh/mesh"
	"jetmesh/saga"
)

func by(user string, w saga.Work[*order]) saga.Work[*order] {
	w.Request = []any{user, "tea"}
	return w
}

// isOnlyTaken reports whether a work was refused, and got nothing else.
func isOnlyTaken(w saga.Work[*order], err error) bool {
	taken, is := err.(*saga.TakenError)
	return is && *taken == saga.TakenError{ID: w.ID} && w.Aggregate.answers == nil
}

func TestDifferentRequestLearnsNothingOfTheFirst(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	x := s.executor()
	refuseBob := func(id string) {
		w := by("bob", s.request(id, "", ok))
		w.Logic = func(context.Context, *order) error { t.Errorf("%s ran again", id); return errSave }
		if err := saga.Execute(t.Context(), x, w); !isOnlyTaken(w, err) {
			t.Errorf("%s: Bob got %v and the result %q", id, err, w.Aggregate.answers)
		}
	}
	running := s.request("running", "", ok)
	running.Rules = func(context.Context, *order) error { refuseBob("running"); return nil }
	for _, first := range []saga.Work[*order]{
		running, s.request("without calls", ""), s.request("breaks a rule", "rule", ok), s.request("refused", "", refuse), s.request("not undone", "save", undoFails),
	} {
		failure := saga.Execute(t.Context(), x, by("ada", first))
		refuseBob(first.ID)
		err := saga.Execute(t.Context(), x, by("ada", s.request(first.ID, "", ok)))
		if failure == nil && err != nil || failure != nil && !errors.As(err, new(*saga.RepeatedError)) {
			t.Errorf("%s: Ada's repeat got %v after %v", first.ID, err, failure)
		}
	}
}

//test:race
func TestDifferentRequestsRaceForOneID(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	x := s.executor()
	for i, modes := range [][]string{{ok}, nil} {
		var wg, started sync.WaitGroup
		started.Add(4)
		won := make(chan string, 4)
		for _, user := range []string{"ada", "bob", "cy", "di"} {
			w := by(user, s.request(fmt.Sprint(i), "", modes...))
			w.Logic = func(ctx context.Context, o *order) error {
				started.Done()
				started.Wait() // none has found another
				return o.place(ctx, o)
			}
			wg.Go(func() {
				if err := saga.Execute(t.Context(), x, w); err == nil {
					won <- user
				} else if !isOnlyTaken(w, err) {
					t.Errorf("%v: %s got %v and the result %q", modes, user, err, w.Aggregate.answers)
				}
			})
		}
		wg.Wait()
		s.expectCalls("four requests", int64(len(modes)), 0)
		if len(won) != 1 {
			t.Errorf("%v: %d requests got nil, want 1", modes, len(won))
		}
	}
}

func TestIDNeedsARequest(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	w := s.request("a", "", ok)
	w.Request = nil
	expectError(t, "without a Request", saga.Execute(t.Context(), s.executor(), w), "set Work.Request")
	s.expectCalls("without a Request", 0, 0)
	for range 2 { // the client has sent no key
		if err := saga.Execute(t.Context(), s.executor(), s.request("", "", ok)); err != nil {
			t.Error(err)
		}
	}
	s.expectCalls("without an ID", 2, 0)
}

func TestEachTenantHasItsOwnIDs(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	for i, c := range []struct {
		header string
		cfg    saga.Config
	}{
		{"tenant", saga.Config{}},
		{"tenant", saga.Config{Defaults: mesh.Defaults{Tenant: "org"}}},
		{"org", saga.Config{Defaults: mesh.Defaults{Tenant: "org"}, ContextHeaders: []string{"user"}}},
	} {
		x := s.executor(func(cfg *saga.Config) { cfg.Defaults, cfg.ContextHeaders = c.cfg.Defaults, c.cfg.ContextHeaders })
		for _, try := range []struct {
			tenant, user string
			calls        int64
		}{
			{"acme", "ada", 1}, {"Zürich / Süd", "ada", 1}, {"acme", "ada", 0},
			{"", "bob", 1}, {"core", "cy", 1}, {"core", "cy", 0},
			{"dyne", "bob", 0}, // the service has begun to name tenants between Bob's tries
		} {
			if err := saga.Execute(mesh.WithHeader(t.Context(), c.header, try.tenant), x, by(try.user, s.request(fmt.Sprint(i), "", ok))); err != nil {
				t.Errorf("%d, %+v: %v", i, try, err)
			}
			s.expectCalls(fmt.Sprint(i, try), try.calls, 0)
		}
	}
}

func TestIDWithoutADigestAnswersEveryRequest(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	x := s.executor(func(c *saga.Config) { c.Defaults.Tenant = "tenant" })
	acme := mesh.WithHeader(t.Context(), "tenant", "acme")
	for id, ctx := range map[string]context.Context{"without a tenant": t.Context(), "with one": acme} {
		first, repeat := s.request(id, "", ok), by("bob", s.request(id, "", ok))
		err := saga.Execute(ctx, x, first)
		s.exec(`update mesh.saga set request_digest = null`)
		if err := errors.Join(err, saga.Execute(acme, x, repeat)); err != nil || !slices.Equal(repeat.Aggregate.answers, first.Aggregate.answers) {
			t.Errorf("%s: got %v and the result %q", id, err, repeat.Aggregate.answers)
		}
		s.expectCalls(id, 1, 0)
	}
}

func TestTenantTravelsWhateverIsListed(t *testing.T) {
	t.Parallel()
	for header, listed := range map[string][]string{"tenant": nil, "org": {"user"}} {
		s := newShop(t)
		var undone []string
		s.act.Compensate = func(ctx context.Context, _ saga.Key, _ thing, _ *answer) error {
			undone = append(undone, mesh.Header(ctx, header))
			return errAway
		}
		x := s.executor(func(c *saga.Config) {
			c.ContextHeaders = listed
			c.Relay.Concurrency = 1
			if header != "tenant" {
				c.Defaults.Tenant = header
			}
		})
		as := func(tenant string) context.Context { return mesh.WithHeader(t.Context(), header, tenant) }
		err := saga.Execute(as("acme"), x, s.request("a", "", ok))
		if got := query[string](s.world, `select coalesce(headers->>'`+header+`', '') from mesh.outbox limit 1`); err != nil || got != "acme" {
			t.Errorf("%s: the event has the tenant %q; %v", header, got, err)
		}
		for _, tenant := range []string{"acme", ""} {
			expectError(t, tenant, saga.Execute(as(tenant), x, s.request("b", "save", ok)), "not undone")
		}
		undone = nil
		must(x.Relay().RunOnce(as("the relay's caller")))
		slices.Sort(undone)
		if want := []string{"", "acme"}; !slices.Equal(slices.Compact(undone), want) {
			t.Errorf("%s: the relay undid for %q, want %q", header, undone, want)
		}
	}
}
