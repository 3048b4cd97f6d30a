package subhealth

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"jetmesh/internal/diagnose/lasterror"
	"jetmesh/internal/diagnose/topicwatch"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/natsx/roster"
	"jetmesh/internal/operator/topics"
	"jetmesh/webhook"
)

var now = time.Date(2026, 1, 2, 3, 0, 0, 0, time.UTC)

// A scene is one subscription that works, until facts are changed.
type scene struct {
	Facts
	sub     meshtype.SubscriptionState
	process roster.Process
	queue   Queue
	state   webhook.State
	noList  bool // the roster could not be read
}

func newScene(name string, queued bool) *scene {
	s := &scene{
		Facts:   Facts{Now: now, Failures: map[string]Failures{}, Emptying: map[string]bool{}},
		sub:     meshtype.SubscriptionState{Name: name, Kind: meshtype.KindOwner, Consumers: []string{"mail"}, Durable: &meshtype.Durable{Name: name, Subscription: name, Created: now, AckedAt: now}},
		process: roster.Process{Instance: "shop-7", SeenAt: now, Subscriptions: []roster.SubscriptionInfo{{Name: name}}},
	}
	if queued {
		s.sub.Durable = nil
		s.sub.Queue = &meshtype.Queue{}
	}
	return s
}

// wait adds events that are not retrying.
func (s *scene) wait(events int, age time.Duration) {
	s.queue.Waiting += events
	if at := now.Add(-age); s.queue.ages.backlog.IsZero() || at.Before(s.queue.ages.backlog) {
		s.queue.ages.backlog = at
	}
	if s.queue.ages.oldest.IsZero() || s.queue.ages.backlog.Before(s.queue.ages.oldest) {
		s.queue.ages.oldest = s.queue.ages.backlog
	}
}

func (s *scene) fail(retrying, exhausted, postponed int) {
	n := s.Failures[s.sub.Name]
	s.Failures[s.sub.Name] = Failures{Retrying: n.Retrying + retrying + postponed, Exhausted: n.Exhausted + exhausted, Postponed: n.Postponed + postponed, UnhandledSince: n.UnhandledSince}
	if retrying > 0 {
		s.queue.Waiting += retrying
		s.queue.ages.oldest = now.Add(-24 * time.Hour)
	}
}

func (s *scene) health() Health {
	name := s.sub.Name
	if d := s.sub.Durable; d != nil {
		d.Pending = uint64(s.queue.Waiting)
		s.Oldest = Oldest{name: {ages: s.queue.ages, durable: *d}}
	} else {
		s.Queues.ByName = map[string]Queue{name: s.queue}
	}
	s.Endpoints = map[string][]Endpoint{name: {{ID: "1", State: s.state}}}
	s.Running = nil
	if !s.noList {
		s.SetProcesses([]roster.Process{s.process})
	}
	return s.Of(&s.sub)
}

func ago(r *rand.Rand) time.Duration { return time.Second << r.IntN(13) }

var badFacts = map[string]func(*scene, *rand.Rand){
	"a backlog":        func(s *scene, r *rand.Rand) { s.wait(1+r.IntN(400), ago(r)) },
	"a retrying event": func(s *scene, _ *rand.Rand) { s.fail(1, 0, 0) },
	"an exhausted one": func(s *scene, _ *rand.Rand) { s.fail(0, 1, 0) },
	"a postponed one":  func(s *scene, _ *rand.Rand) { s.fail(0, 0, 1) },
	"no relay":         func(s *scene, _ *rand.Rand) { s.NoRelay = true },
	"an emptying":      func(s *scene, _ *rand.Rand) { s.Emptying["mail"] = true },
	"a stuck rebuild":  func(s *scene, _ *rand.Rand) { s.stuck = map[string][]topicwatch.Problem{"mail": {{Advice: "mend"}}} },
	"a failing process": func(s *scene, _ *rand.Rand) {
		s.Errors = []lasterror.Report{{Subscriptions: []string{s.sub.Name}, Remedy: "mend"}}
	},
	"a Retry-After":     func(s *scene, _ *rand.Rand) { s.state.PausedUntil = now.Add(time.Hour) },
	"a failing partner": func(s *scene, r *rand.Rand) { s.state.FailingSince = now.Add(-ago(r)) },
	"a lost partner": func(s *scene, _ *rand.Rand) {
		s.state.Disabled = true
		s.state.ChangedBy = webhook.ChangedBySelf
	},
	"no process": func(s *scene, _ *rand.Rand) {
		s.Queues.Unserved = true
		if len(s.process.Hung)+len(s.process.Starved)+len(s.process.Busy) == 0 { // killing these is the remedy
			s.process.SeenAt = now.Add(-2 * time.Minute)
		}
	},
	"a stall": func(s *scene, r *rand.Rand) {
		if d := s.sub.Durable; d != nil {
			d.AckedAt = now.Add(-ago(r))
		}
	},
	"a hung handler": func(s *scene, _ *rand.Rand) { s.process.Hung = []roster.Hung{{Subscription: s.sub.Name, Handlers: 1}} },
	"a long run":     func(s *scene, _ *rand.Rand) { s.process.Busy = []roster.Busy{{Subscription: s.sub.Name, Since: now}} },
	"no connection": func(s *scene, r *rand.Rand) {
		s.process.Starved = []roster.Starved{{Subscription: s.sub.Name, Since: now.Add(-ago(r))}}
	},
}

var lostFacts = map[string]func(*scene){
	"ages": func(s *scene) {
		s.queue.Waiting++
		s.queue.ages = ages{unread: true}
	},
	"processes": func(s *scene) {
		s.noList = true
		s.troubled = nil
		s.Unread = append(s.Unread, "processes")
	},
	"failures": func(s *scene) {
		clear(s.Failures)
		s.Unread = append(s.Unread, "failures")
	},
}

func TestBadFactsNeverImproveALevelAndLostOnesAreNeverHealthy(t *testing.T) {
	bad, lost := slices.Sorted(maps.Keys(badFacts)), slices.Sorted(maps.Keys(lostFacts))
	for seed := range uint64(3000) {
		r := rand.New(rand.NewPCG(seed, 0))
		queued := r.IntN(3) == 0
		s := newScene(map[bool]string{true: "hook_1", false: "mail"}[queued || r.IntN(3) == 0], queued)
		if d := s.sub.Durable; d != nil {
			d.Ordered = r.IntN(2) == 0
			d.Paused = r.IntN(5) == 0
		}
		before, story := s.health(), fmt.Sprint("seed ", seed)
		for _, i := range r.Perm(len(bad))[:r.IntN(6)] {
			badFacts[bad[i]](s, r)
			story += ", " + bad[i]
			after := s.health()
			if rank(after.Level) < rank(before.Level) {
				t.Fatalf("%s: %+v became %+v", story, before, after)
			}
			if slices.ContainsFunc(after.Conditions, func(c Condition) bool { return c.Evidence == "" || c.Remedy == "" || rank(c.Level) > rank(after.Level) }) {
				t.Fatalf("%s: a condition lacks evidence or a remedy, or is worse than the verdict: %+v", story, after)
			}
			before = after
		}
		fact := lost[r.IntN(len(lost))]
		lostFacts[fact](s)
		if h := s.health(); h.State == Healthy || h.Level == OK {
			t.Fatalf("%s: without its %s it is %+v", story, fact, h)
		}
	}
}

func TestWaitingTurnsFromNoticeToAttention(t *testing.T) {
	for waited, want := range map[time.Duration]string{time.Minute: "healthy ok", 6 * time.Minute: "behind notice", time.Hour: "behind attention"} {
		for _, s := range []*scene{newScene("mail", false), newScene("hook_1", true)} {
			s.wait(400, waited)
			if h := s.health(); h.State+" "+h.Level != want || h.Waiting != 400 || !h.OldestAt.Equal(now.Add(-waited)) {
				t.Errorf("%s after %v: %+v, want %s", s.sub.Name, waited, h, want)
			}
		}
	}
}

func TestSubscriberIsNotHealthyWithoutEvidence(t *testing.T) {
	s, topic := &topics.Subscriber{Consumer: "mail", Subscription: "mail"}, &topics.Topic{Logs: []topics.Log{{Source: "shop"}}}
	healthy := map[string]Health{"mail": {State: Healthy, Level: OK}}
	for want, got := range map[string]Health{
		Healthy: OfSubscriber(s, topic, []topics.Outbox{{Source: "shop"}, {Source: "billing", Stale: true}}, healthy),
		NoRelay: OfSubscriber(s, topic, []topics.Outbox{{Source: "shop", Stale: true}}, healthy),
		Unknown: OfSubscriber(s, topic, nil, nil),
	} {
		if got.State != want {
			t.Errorf("got %s, want %s", got.State, want)
		}
	}
}

func TestProcessesThatKeepDyingAreACrashLoop(t *testing.T) {
	sub := &meshtype.SubscriptionState{Name: "mail", Durable: &meshtype.Durable{Pending: 9, Waiting: 1}}
	for apart, want := range map[time.Duration]string{10 * time.Second: Crashing, time.Millisecond: Healthy} {
		var processes []roster.Process
		for i := range time.Duration(3) {
			at := now.Add(-110*time.Second + i*apart)
			processes = append(processes, roster.Process{StartedAt: at, SeenAt: at, Subscriptions: []roster.SubscriptionInfo{{Name: "mail"}}})
		}
		f := Facts{Now: now}
		f.SetProcesses(processes)
		if h := f.Of(sub); h.State != want {
			t.Errorf("three dead processes that started %s apart: %+v, want %s", apart, h, want)
		}
	}
}

func TestEndpointThatIsTooFullToPullIsNotWithoutAProcess(t *testing.T) {
	full := &meshtype.SubscriptionState{Name: "hook_1", Durable: &meshtype.Durable{Pending: 17, AckPending: 33}}
	for listed, want := range map[string]string{"hook_2": Healthy, "mail": NoProcess} {
		f := Facts{Now: now, Endpoints: map[string][]Endpoint{}}
		f.SetProcesses([]roster.Process{{SeenAt: now, Subscriptions: []roster.SubscriptionInfo{{Name: listed}}}})
		if h := f.Of(full); h.State != want {
			t.Errorf("beside a process of %s it is %s, want %s", listed, h.State, want)
		}
	}
}

func TestStallAtTheLimitOfUnackedMessagesNamesIt(t *testing.T) {
	d := &meshtype.Durable{Name: "mail", Pending: 5, AckPending: 10, AtAckLimit: true, Waiting: 1}
	f := &Facts{Now: now, Oldest: Oldest{"mail": {ages: ages{oldest: now.Add(-2 * time.Minute)}, durable: *d}}}
	h := f.Of(&meshtype.SubscriptionState{Name: "mail", Durable: d})
	if c, _ := h.Find(Stalled); !strings.Contains(c.Remedy, "max_ack_pending") {
		t.Errorf("got %+v", h)
	}
}
