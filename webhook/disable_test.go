package webhook_test

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"jetmesh/webhook"
)

func TestFailuresCountSinceTheLatestSuccessOrEnable(t *testing.T) {
	t.Parallel()
	const after = 120 * time.Hour // the default
	failed := errors.New("no answer")
	for name, test := range map[string]struct {
		between func(webhook.Lane)
		starts  bool // the time starts anew
	}{
		"nothing":           {func(webhook.Lane) {}, false},
		"a success":         {func(l webhook.Lane) { l.Note(nil) }, true},
		"another's success": {func(l webhook.Lane) { l.Change((*webhook.State).Succeed) }, true},
		"a person's enable": {func(l webhook.Lane) {
			l.Change(func(st *webhook.State) bool { *st = webhook.State{ChangedAt: time.Now()}; return true })
		}, true},
		"a success not kept": {func(l webhook.Lane) {
			st := l.State()
			l.Note(nil)
			l.Change(func(now *webhook.State) bool { *now = st; return true })
		}, true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := webhook.NewLane(webhook.Endpoint{URL: "https://example.com"})
				fail := func(last time.Duration) {
					for end := time.Now().Add(last); time.Now().Before(end); time.Sleep(time.Hour) {
						l.Note(failed)
					}
				}
				fail(after - time.Hour)
				test.between(l)
				fail(3 * time.Hour)
				if st := l.State(); st.Disabled == test.starts {
					t.Errorf("state soon after = %+v, want Disabled %v", st, !test.starts)
				}
				fail(after)
				if st := l.State(); !st.Disabled {
					t.Errorf("final state = %+v, want disabled", st)
				}
			})
		})
	}
}

// What was under way when an operator enabled an endpoint says nothing of it any more, and of one that is disabled nothing is noted: each
// change of its state is told to people.
func TestRequestsFromBeforeAStateChangeAreIgnored(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := webhook.NewLane(webhook.Endpoint{URL: "https://example.com"})
		began := time.Now()
		time.Sleep(time.Second)
		l.Change(func(st *webhook.State) bool {
			*st = webhook.State{ChangedBy: "ann", ChangedAt: time.Now()}
			return true
		})
		l.NoteSince(began, webhook.ErrGone)
		if st := l.State(); st.Disabled {
			t.Errorf("an answer to an old request disabled it: %+v", st)
		}
		time.Sleep(time.Second)
		l.Note(webhook.ErrGone)
		disabled := l.State()
		if !disabled.Disabled {
			t.Error("an answer to a new request did not disable it")
		}
		for range 3 {
			time.Sleep(time.Hour)
			l.Note(errors.New("no answer"))
		}
		if st := l.State(); st != disabled {
			t.Errorf("the state changed from %+v to %+v, want no change", disabled, st)
		}
	})
}
