//go:build unix

package drill

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"

	"jetmesh/internal/lab/drill/workload"
)

// A story is evidence of a drill in which everything went well, with an event of each fate.
type story struct {
	Evidence
	fated map[string]string // event id by what its fate is
}

const (
	fine, fails, panics, permanent, never = "fine", "fails", "panics", "permanent", "never"
	once, onceNever                       = "once", "once never"
	undo                                  = "undo"                     // a compensation command
	first, second, third                  = "first", "second", "third" // of an ordered aggregate
)

var epoch = time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)

func newStory(t *testing.T) *story {
	s := &story{Evidence: Evidence{Effects: map[string]int{}}, fated: map[string]string{}}
	for _, event := range []struct {
		name, consumer string
		n              int64
		is             func(workload.Fate) bool
	}{
		{fine, workload.Plain, 1, func(f workload.Fate) bool { return f.Failures == 0 && f.FinalStatus() == "dispatched" }},
		{fails, workload.Plain, 1, func(f workload.Fate) bool { return f.Failures == 3 && !f.Panics }},
		{panics, workload.Plain, 1, func(f workload.Fate) bool { return f.Failures > 0 && f.Panics }},
		{permanent, workload.Plain, 1, func(f workload.Fate) bool { return f.Permanent }},
		{never, workload.Plain, 1, func(f workload.Fate) bool { return f.Never }},
		{once, workload.Once, 1, func(f workload.Fate) bool { return f.Failures == 1 }},
		{onceNever, workload.Once, 1, func(f workload.Fate) bool { return f.Never }},
		{first, workload.Ordered, 1, func(f workload.Fate) bool { return f.Failures == 1 }},
		{second, workload.Ordered, 2, func(f workload.Fate) bool { return f.Failures == 0 }},
		{third, workload.Ordered, 4, func(f workload.Fate) bool { return f.Failures == 0 }}, // 3 rolled back
	} {
		id, fate := uuid.NewString(), workload.Fate{}
		for fate = workload.FateOf(event.consumer, id); !event.is(fate); fate = workload.FateOf(event.consumer, id) {
			id = uuid.NewString()
		}
		s.fated[event.name] = id
		aggregate := event.name
		if event.consumer == workload.Ordered {
			aggregate = "ordered"
		}
		s.Orders = append(s.Orders, Order{EventID: id, Key: event.name, Consumer: event.consumer, Aggregate: aggregate, N: event.n})
		row := Row{
			EventID: id, Consumer: event.consumer, Seq: int64(len(s.Rows)), Status: fate.FinalStatus(),
			RetryCount: fate.RetryCount(), Attempts: fate.RetryCount(), CreatedAt: epoch, UpdatedAt: epoch.Add(10 * time.Second),
		}
		if row.Status == "failed" {
			row.ErrorCode = "handler_error"
		}
		s.Rows = append(s.Rows, row)
		s.note(event.name, workload.Ending, 0)
		s.note(event.name, workload.Committed, 0)
		for attempt := 1; attempt <= fate.RetryCount(); attempt++ {
			s.note(event.name, workload.Begin, attempt)
			s.note(event.name, workload.Failed, attempt)
		}
		if row.Status == "dispatched" {
			s.note(event.name, workload.Begin, fate.RetryCount()+1)
			s.note(event.name, workload.Succeeded, fate.RetryCount()+1)
			if event.consumer == workload.Once {
				s.Effects[id] = 1
			}
		}
	}
	s.fated["rolled back"] = uuid.NewString()
	s.note("rolled back", workload.Ending, 0)
	s.note("rolled back", workload.RolledBack, 0)
	// A run that was killed, a run that was cut off, and a success that a second process had too.
	s.note(fine, workload.Begin, 1)
	s.note(fine, workload.CutOff, 1)
	s.note(fine, workload.Begin, 1)
	s.note(fine, workload.Begin, 1)
	s.note(fine, workload.Succeeded, 1)
	// A command that failed, and was executed once more since its store was lost.
	s.fated[undo] = uuid.NewString()
	s.fated["undo rolled back"] = uuid.NewString()
	s.Commands = []Command{{ID: s.fated[undo], Status: "dispatched", Ended: true}}
	s.note(undo, workload.Enqueued, 0)
	s.note(undo, workload.Executing, 1)
	for range 2 {
		s.note(undo, workload.Executing, 2)
		s.note(undo, workload.Executed, 2)
	}
	if found := Judge(s.Evidence); len(found) > 0 {
		t.Fatalf("the story is not clean to begin with: %v", found)
	}
	return s
}

// tap lets a tap listen to the ordered consumer, and get some events.
func (s *story) tap(names ...string) {
	s.TapSources = []string{workload.Ordered}
	for _, name := range names {
		s.note(name, workload.Tapped, 1)
	}
}

func (s *story) note(name, word string, attempt int) {
	at := time.Duration(len(s.Journal)) * time.Millisecond
	s.Journal = append(s.Journal, workload.Entry{At: at, Kind: word, EventID: s.fated[name], Attempt: attempt, Process: "test"})
}

func (s *story) row(name string) *Row {
	return &s.Rows[slices.IndexFunc(s.Rows, func(r Row) bool { return r.EventID == s.fated[name] })]
}

// forget takes entries out of the journal.
func (s *story) forget(name string, words ...string) {
	s.Journal = slices.DeleteFunc(s.Journal, func(e workload.Entry) bool {
		return e.EventID == s.fated[name] && slices.Contains(words, e.Kind)
	})
}

// again writes the action of an event once more, after a truncate. Its row is as it would be of one that succeeds at once, and
// no handler has run.
func (s *story) again(name, consumer string) *Row {
	id := uuid.NewString()
	for workload.FateOf(consumer, id) != (workload.Fate{Work: workload.FateOf(consumer, id).Work}) {
		id = uuid.NewString()
	}
	s.fated["again"] = id
	s.Orders = append(s.Orders, Order{EventID: id, Key: name, Consumer: consumer, Aggregate: "again", N: 1, Round: 1})
	s.Rows = append(s.Rows, Row{EventID: id, Consumer: consumer, Seq: 1, Status: "dispatched"})
	return s.row("again")
}

// wipe loses the stream store while all events are under way.
func (s *story) wipe() {
	s.Wipes = append(s.Wipes, span{epoch.Add(time.Second), epoch.Add(2 * time.Second)})
}

func TestOracleFindsWhatIsWrong(t *testing.T) {
	for _, test := range []struct {
		name string
		turn func(*story)
		want string // "<rule> <event>", several joined by commas; none: still clean
	}{
		{"lost: never handled", func(s *story) { s.forget(fine, workload.Begin, workload.Succeeded, workload.CutOff) }, "handled fine"},
		{"lost: begun and never ended", func(s *story) { s.forget(fine, workload.Succeeded) }, "handled fine"},
		{"lost: stuck on its way", func(s *story) {
			s.forget(fine, workload.Begin, workload.Succeeded, workload.CutOff)
			s.row(fine).Status = "dispatching"
		}, "handled fine,status fine"},
		{"lost: its row", func(s *story) {
			s.Rows = slices.DeleteFunc(s.Rows, func(r Row) bool { return r.EventID == s.fated[fine] })
		}, "kept fine"},
		{"lost: its commit", func(s *story) {
			s.Orders = slices.DeleteFunc(s.Orders, func(o Order) bool { return o.EventID == s.fated[fine] })
			s.Rows = slices.DeleteFunc(s.Rows, func(r Row) bool { return r.EventID == s.fated[fine] })
		}, "kept fine,phantom fine"},
		{"a row that the business does not know", func(s *story) { s.Rows = append(s.Rows, Row{EventID: s.fated["rolled back"]}) }, "kept rolled back"},
		{"rolled back and there", func(s *story) {
			s.Orders = append(s.Orders, Order{EventID: s.fated["rolled back"], Consumer: workload.Plain})
		}, "kept rolled back"},
		{"rolled back and handled", func(s *story) { s.note("rolled back", workload.Begin, 1) }, "phantom rolled back"},
		{"rolled back and had an effect", func(s *story) { s.Effects[s.fated["rolled back"]] = 1 }, "phantom rolled back"},
		{"nobody knows of the commit, and it is there", func(s *story) {
			s.forget(fine, workload.Committed)
			s.note(fine, workload.Unknown, 0)
		}, ""},
		{"two effects", func(s *story) { s.Effects[s.fated[once]] = 2 }, "once once"},
		{"no effect", func(s *story) { delete(s.Effects, s.fated[once]) }, "once once"},
		{"an effect of a failure", func(s *story) { s.Effects[s.fated[onceNever]] = 1 }, "once once never"},
		{"overtaken", func(s *story) {
			for i, e := range s.Journal {
				if e.EventID == s.fated[second] && e.Kind == workload.Begin {
					s.Journal[i].At = s.Journal[i-4].At // when the first one's last attempt began
				}
			}
		}, "order second"},
		{"the event ahead was never handled", func(s *story) { s.forget(first, workload.Succeeded) }, "handled first,order second"},
		{"the event ahead ran once more, later", func(s *story) { s.note(second, workload.Begin, 1); s.note(second, workload.Succeeded, 1) }, ""},
		{"wrong status: burned", func(s *story) { s.row(fine).Status, s.row(fine).ErrorCode = "failed", "handler_timeout" }, "status fine"},
		{"wrong status: succeeded by a wonder", func(s *story) { s.row(never).Status = "dispatched" }, "status never"},
		{"wrong status: still to be tried", func(s *story) { s.row(never).Planned = true }, "status never"},
		{"failed for no reason", func(s *story) { s.row(permanent).ErrorCode = "" }, "status permanent"},
		{"one failure too many is counted", func(s *story) { s.row(fails).RetryCount++; s.row(fails).Attempts++ }, "count fails"},
		{"one failure too few is counted", func(s *story) { s.row(panics).RetryCount--; s.row(panics).Attempts-- }, "count panics"},
		{"a killed run is counted", func(s *story) { s.row(fine).RetryCount++; s.row(fine).Attempts++ }, "count fine"},
		{"the delivery log misses an attempt", func(s *story) { s.row(fails).Attempts-- }, "count fails"},
		{"beyond maxRetries", func(s *story) { s.row(never).RetryCount++; s.row(never).Attempts++ }, "count never"},
		{"an attempt is counted and never ran", func(s *story) {
			s.forget(permanent, workload.Begin, workload.Failed)
			s.note(permanent, workload.Begin, 1)
		}, "handled permanent"},
		{"success in a later attempt than it takes", func(s *story) { s.note(fine, workload.Succeeded, 2) }, "handled fine"},
		{"success of what cannot succeed", func(s *story) { s.note(never, workload.Succeeded, 1) }, "handled never"},
		{"a transactional handler's database was away", func(s *story) { s.row(once).RetryCount++; s.row(once).Attempts++ }, ""},
		{"a transactional handler never got to its database", func(s *story) { s.forget(onceNever, workload.Begin, workload.Failed) }, ""},
		{"of two runs of a transactional handler's attempt one failed", func(s *story) { s.row(once).Attempts++ }, ""},
		{"a transactional handler's failure is missing in the log", func(s *story) { s.row(once).Attempts-- }, "count once"},
		{"the delivery log misses attempts after a wipe", func(s *story) { s.wipe(); s.row(fails).Attempts = 0 }, ""},
		{"the delivery log has too many attempts after a wipe", func(s *story) { s.wipe(); s.row(fails).Attempts++ }, "count fails"},
		{"the delivery log misses an attempt of after a wipe", func(s *story) {
			s.wipe()
			s.row(fails).CreatedAt = s.Wipes[0].to.Add(time.Millisecond)
			s.row(fails).Attempts--
		}, "count fails"},
		{"the delivery log misses an attempt of before a wipe", func(s *story) {
			s.wipe()
			s.row(fails).UpdatedAt = s.Wipes[0].from.Add(-time.Millisecond)
			s.row(fails).Attempts--
		}, "count fails"},
		{"one failure too few is counted after a wipe", func(s *story) { s.wipe(); s.row(fails).RetryCount-- }, "count fails"},
		{"one failure too many is counted after a wipe", func(s *story) { s.wipe(); s.row(never).RetryCount++ }, "count never"},
		{"never handled after a wipe", func(s *story) { s.wipe(); s.forget(fine, workload.Begin, workload.Succeeded, workload.CutOff) }, "handled fine"},
		{"two effects after a wipe", func(s *story) { s.wipe(); s.Effects[s.fated[once]] = 2 }, "once once"},
		{"a transactional handler that had succeeded did not fail again after a wipe", func(s *story) { s.wipe(); s.row(once).RetryCount, s.row(once).Attempts = 0, 0 }, ""},
		{"its key was free again, and it is handled", func(s *story) { s.again(fine, workload.Plain); s.note("again", workload.Succeeded, 1) }, ""},
		{"its key was free again, and it is not handled", func(s *story) { s.again(fine, workload.Plain) }, "handled again"},
		{"its key was free again, and it is taken for a duplicate", func(s *story) {
			row := s.again(fine, workload.Plain)
			row.Status = "skipped"
			row.DuplicateOf = s.fated[fine]
		}, "key again"},
		{"it is taken for a duplicate of another action", func(s *story) {
			row := s.again(fine, workload.Plain)
			row.Status = "skipped"
			row.DuplicateOf = s.fated[fails]
		}, "handled again,status again"},
		{"it is skipped and its key was not written before", func(s *story) { s.row(fine).Status = "skipped" }, "status fine"},
		{"a transactional handler did the action before a truncate", func(s *story) { s.again(once, workload.Once) }, ""},
		{"a transactional handler did the action before a truncate, and again", func(s *story) { s.again(once, workload.Once); s.Effects[s.fated["again"]] = 1 }, "once again"},
		{"a transactional handler did the action before a truncate, and it is stuck", func(s *story) { s.again(once, workload.Once).Status = "pending" }, "status again"},
		{"a transactional handler failed before a truncate, and does it now", func(s *story) {
			s.again(onceNever, workload.Once)
			s.note("again", workload.Succeeded, 1)
			s.Effects[s.fated["again"]] = 1
		}, ""},
		{"scheduled, and on time", func(s *story) { s.Orders[0].Due = &epoch }, ""},
		{"scheduled, and early", func(s *story) { s.Orders[0].Due = new(epoch.Add(time.Second)) }, "schedule fine"},
		{"cancelled, and gone", func(s *story) {
			s.Orders = s.Orders[1:]
			s.Rows = s.Rows[1:]
			s.Cancelled = []string{s.fated[fine]}
			s.forget(fine, workload.Begin, workload.Succeeded, workload.CutOff)
		}, ""},
		{"cancelled, and delivered", func(s *story) {
			s.Orders = s.Orders[1:]
			s.Cancelled = []string{s.fated[fine]}
		}, "phantom fine,schedule fine"},
		{"tapped, and never given to its owner", func(s *story) {
			s.forget(fine, workload.Begin, workload.Succeeded, workload.CutOff)
			s.note(fine, workload.Tapped, 1)
		}, "handled fine"},
		{"tapped in order, and again", func(s *story) { s.tap(first, second, first, third) }, ""},
		{"not tapped", func(s *story) { s.tap(first, third) }, "tap second"},
		{"tapped out of order", func(s *story) { s.tap(first, third, second) }, "tap third"},
		{"rolled back and tapped", func(s *story) { s.note("rolled back", workload.Tapped, 1) }, "phantom rolled back"},
		{"a command is never executed", func(s *story) { s.forget(undo, workload.Executing, workload.Executed) }, "command undo"},
		{"a command never succeeds", func(s *story) { s.forget(undo, workload.Executed) }, "command undo"},
		{"a command's commit is lost", func(s *story) {
			s.forget(undo, workload.Executing, workload.Executed)
			s.Commands[0].ID = s.fated["undo rolled back"]
			s.note("undo rolled back", workload.Executed, 1)
		}, "command undo"},
		{"nobody knows of a command's commit, and it is executed", func(s *story) { s.forget(undo, workload.Enqueued) }, ""},
		{"a command is rolled back and executed", func(s *story) { s.note("undo rolled back", workload.Executing, 1) }, "command undo rolled back"},
		{"an outbox never hears of a command's end", func(s *story) { s.Commands[0].Ended = false }, "command undo"},
		{"a command is on its way to be made again", func(s *story) { s.Commands[0].Status = "pending" }, "command undo"},
		{"a truncate removed a command's row", func(s *story) { s.Commands[0].Status, s.Commands[0].Ended = "", false }, ""},
		{"a truncate removed the row of a command that was never executed", func(s *story) {
			s.Commands[0] = Command{ID: s.fated[undo]}
			s.forget(undo, workload.Executed)
		}, "command undo"},
		{"no command at all", func(s *story) {
			s.Commands = nil
			s.forget(undo, workload.Enqueued, workload.Executing, workload.Executed)
		}, "command "},
		{"a transactional handler's failure is missing", func(s *story) { s.row(once).RetryCount--; s.row(once).Attempts-- }, "count once"},
	} {
		t.Run(test.name, func(t *testing.T) {
			s := newStory(t)
			test.turn(s)
			names := map[string]string{}
			for name, id := range s.fated {
				names[id] = name
			}
			var got []string
			for _, f := range Judge(s.Evidence) {
				if f.Text == "" {
					t.Errorf("%v says nothing", f)
				}
				got = append(got, f.Rule+" "+names[f.EventID])
			}
			slices.Sort(got)
			if got := strings.Join(slices.Compact(got), ","); got != test.want {
				t.Errorf("found %q, want %q", got, test.want)
			}
		})
	}
}

func TestReportEndsWithTheVerdict(t *testing.T) {
	for _, test := range []struct {
		findings []Finding
		want     string
	}{
		{nil, "soak: 7 events, 5 faults, clean\n"},
		{[]Finding{{"once", "e-1", "had 2 effects"}, {"order", "e-2", "came first"}, {"once", "e-3", "had 0 effects"}},
			"soak: 7 events, 5 faults, 3 things wrong: 2 of once, 1 of order\n"},
	} {
		var out strings.Builder
		r := Report{Seed: 3, Events: 7, Faults: map[Kind]int{Kill: 3, Wipe: 2}, Findings: test.findings}
		r.Write(&out)
		lines := strings.SplitAfter(out.String(), "\n")
		if last := lines[len(lines)-2]; last != test.want {
			t.Errorf("the last line is %q, want %q", last, test.want)
		}
		for _, want := range []string{"seed 3\n", "3 × kill\n", "2 × wipe\n"} {
			if !strings.Contains(out.String(), want) {
				t.Errorf("%q is missing in\n%s", want, out.String())
			}
		}
		for _, f := range test.findings {
			if !strings.Contains(out.String(), fmt.Sprintf("WRONG: %s: event %s", f.Rule, f.EventID)) {
				t.Errorf("%v is missing in\n%s", f, out.String())
			}
		}
	}
}

func TestReportShowsARareFindingAfterManyOfAnotherRule(t *testing.T) {
	var r Report
	for i := range 100 {
		r.Findings = append(r.Findings, Finding{"webhook", fmt.Sprint("late-", i), "took 6m"})
	}
	r.Findings = append(r.Findings, Finding{"webhook-order", "early", "came first"})
	r.addDetails(Evidence{})

	var out strings.Builder
	r.Write(&out)
	for _, want := range []string{"WRONG: webhook-order: event early came first\n", "\nevent early\n"} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("%q is missing in\n%s", want, out.String())
		}
	}
	if strings.Contains(out.String(), "late-99") {
		t.Errorf("the report shows every finding of the frequent rule:\n%s", out.String())
	}
}
