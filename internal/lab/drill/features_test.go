//go:build unix

package drill

import (
	"slices"
	"testing"
	"time"

	"jetmesh/internal/diagnose/doctor"
	"jetmesh/internal/lab/drill/workload"
)

func TestOracleFindsHandlersThatBeginInAPause(t *testing.T) {
	fault := func(kind Kind, target string, from, to time.Duration) []injectedFault {
		return []injectedFault{{Fault{Kind: kind, Target: target}, period{from * time.Second, to * time.Second}}}
	}
	for _, test := range []struct {
		name     string
		consumer string
		second   time.Duration // of the handler's start; the pause lasts from 100 to 110
		faults   []injectedFault
		wrong    bool
	}{
		{"in the first two seconds", workload.Plain, 101, nil, false},
		{"later", workload.Plain, 103, nil, true},
		{"after the resume", workload.Plain, 111, nil, false},
		{"another subscription", workload.Once, 103, nil, false},
		{"its process was cut off", workload.Plain, 103, fault(Cut, "handler-1/nats", 99, 102), false},
		{"its process was cut off long ago", workload.Plain, 103, fault(Cut, "handler-1/nats", 80, 90), true},
		{"another process was cut off", workload.Plain, 103, fault(Cut, "handler-2/nats", 99, 102), true},
		{"its process had a wrong clock", workload.Plain, 103, fault(Clock, "handler-1", 99, 109), true},
		{"Postgres was away", workload.Plain, 103, fault(Kill, "postgres", 99, 102), true},
		{"a NATS server was away", workload.Plain, 103, fault(Kill, "nats-2", 101, 102), false},
	} {
		o := newOracle(Evidence{
			Orders:  []Order{{EventID: "e", Consumer: test.consumer}},
			Journal: []workload.Entry{{At: test.second * time.Second, Kind: workload.Begin, EventID: "e", Process: "handler-1"}},
			Pauses:  []pause{{workload.Plain, period{100 * time.Second, 110 * time.Second}}},
			Faults:  test.faults,
		})
		o.checkPauses()
		if len(o.findings) > 0 != test.wrong {
			t.Errorf("%s: found %v", test.name, o.findings)
		}
	}
}

func TestOracleFindsMoreHandlersThanTheLimit(t *testing.T) {
	for _, test := range []struct {
		name   string
		last   period // the run of one more handler; the others run from 1.0 s to 1.5 s
		faults []injectedFault
		wrong  bool
	}{
		{"at once", period{1200 * time.Millisecond, 1300 * time.Millisecond}, nil, true},
		{"in a slot that was freed", period{1500 * time.Millisecond, 1600 * time.Millisecond}, nil, false},
		{"frozen", period{0, time.Minute}, nil, false},
		{"after a wipe", period{1200 * time.Millisecond, 1300 * time.Millisecond}, []injectedFault{{Fault{Kind: Wipe}, period{0, 1}}}, false},
	} {
		e := Evidence{Faults: test.faults}
		for i, run := range append(slices.Repeat([]period{{time.Second, 1500 * time.Millisecond}}, workload.MaxRunning), test.last) {
			id := string(rune('a' + i))
			e.Orders = append(e.Orders, Order{EventID: id, Consumer: workload.Limited})
			e.Journal = append(e.Journal, workload.Entry{At: run.from, Kind: workload.Begin, EventID: id}, workload.Entry{At: run.to, Kind: workload.Succeeded, EventID: id})
		}
		o := newOracle(e)
		if peak := o.checkLimit(); len(o.findings) > 0 != test.wrong || peak > workload.MaxRunning != test.wrong {
			t.Errorf("%s: at most %d at once, found %v", test.name, peak, o.findings)
		}
	}
}

func TestQueueIsStalledAMinuteAfterItsLastProgress(t *testing.T) {
	stuck, moving := queue{eventsDB, "stuck"}, queue{secondDB, "stuck"}
	w := newStallWatch()
	var stalled []queue
	for second := range 200 {
		got := w.update(map[queue]queueState{stuck: {Open: max(10-second, 1)}, moving: {Open: 5, Changed: int64(second / 30)}}, epoch.Add(time.Duration(second)*time.Second))
		if len(got) > 0 && second != 70 {
			t.Errorf("%v stalled in second %d, want 70", got, second)
		}
		stalled = append(stalled, got...)
	}
	if !slices.Equal(stalled, []queue{stuck}) {
		t.Errorf("stalled: %v, want %v once", stalled, stuck)
	}
}

func TestOnlyAProblemOfItsConsumerNamesAStall(t *testing.T) {
	report := doctor.Report{Findings: []doctor.Finding{
		{Check: "dead_letters", Level: doctor.Warning, Found: "12, the oldest for 5m"},
		{Check: "subscription.lag", Subject: "mail", Level: doctor.OK, Found: "owner of mail: 3 pending"},
		{Check: "outbox.stalled", Subject: "billing", Level: doctor.Warning},
	}}
	if got := checksNaming(report, "mail"); len(got) > 0 {
		t.Errorf("mail is named by %v", got)
	}
	if got := checksNaming(report, "billing"); !slices.Equal(got, []string{"outbox.stalled"}) {
		t.Errorf("billing is named by %v", got)
	}
}
