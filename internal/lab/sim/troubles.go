package sim

import (
	"slices"
	"strings"
	"sync"
	"time"
)

// Troubles are what a history does to processes and servers. An accident, such as a kill or a lost request, may repeat
// or delay the work that it meets. An absence, as after a clean stop, may only delay work that nobody else can do.
//
// A rule that accepts a trouble as an excuse names the processes and the span of time that concern its events.

const (
	patience     = 5 * time.Second  // for which a sender waits for a lost request, or reconnects
	pullPatience = 30 * time.Second // after which a process misses the heartbeats of a lost pull request
	aftermath    = 45 * time.Second // within which an accident stops showing in leases, timeouts and unacked messages
	startup      = 2 * time.Second  // within which a process that starts is at work
)

// A span is a time during which something lasts.
type span struct {
	mu       *sync.Mutex // the journal's, if other goroutines read the span
	of       string      // the process or server
	accident bool
	from, to time.Time // to is zero until the end is known
}

func (s *span) end() { s.endIn(0) }

func (s *span) endIn(d time.Duration) {
	if s == nil {
		return
	}
	if s.mu != nil {
		s.mu.Lock()
		defer s.mu.Unlock()
	}
	if end := time.Now().Add(d); s.to.IsZero() || end.Before(s.to) {
		s.to = end
	}
}

func (s *span) overlaps(from, to time.Time) bool {
	return !s.from.After(to) && (s.to.IsZero() || !s.to.Before(from))
}

// longer returns the span with a later end.
func (s span) longer(d time.Duration) span {
	if !s.to.IsZero() {
		s.to = s.to.Add(d)
	}
	return s
}

// accident notes that an accident begins.
func (w *world) accident(of string) *span {
	w.log.Info().Msg("an accident hits " + of)
	return w.addTrouble(&span{of: of, accident: true})
}

// absence notes that a process stops running.
func (w *world) absence(of string) *span { return w.addTrouble(&span{of: of}) }

func (w *world) addTrouble(s *span) *span {
	s.mu = &w.journal.mu
	s.from = time.Now()
	w.journal.add(func(j *journal) { j.troubles = append(j.troubles, s) })
	return s
}

// troublesOf lists the troubles of the processes whose names begin with one of who, and those of the servers.
func (w *world) troublesOf(who ...string) (list []span) {
	who = append([]string{"NATS", "Postgres"}, who...)
	w.journal.add(func(j *journal) {
		for _, s := range j.troubles {
			if slices.ContainsFunc(who, func(prefix string) bool { return strings.HasPrefix(s.of, prefix) }) {
				list = append(list, *s)
			}
		}
	})
	return list
}

// hit reports whether one of the processes, or a server, had an accident between two times.
func (w *world) hit(from, to time.Time, who ...string) bool {
	return slices.ContainsFunc(w.troublesOf(who...), func(s span) bool { return s.accident && s.overlaps(from, to) })
}

// shaken is like hit, but counts an accident's aftermath.
func (w *world) shaken(from, to time.Time, who ...string) bool {
	return w.hit(from.Add(-aftermath), to, who...)
}

// delayed reports whether the work of some roles, such as "handler", may have waited between two times.
func (w *world) delayed(from, to time.Time, roles ...string) bool {
	for _, role := range roles {
		if slices.ContainsFunc(w.vacancies(role), func(s span) bool { return s.overlaps(from, to) }) {
			return true
		}
	}
	return w.shaken(from, to, roles...)
}

// vacancies lists the spans in which no process of a role was at work.
func (w *world) vacancies(role string) []span {
	troubles := w.troublesOf(role)
	members := filter(w.processes, func(p *process) bool { return strings.HasPrefix(p.name, role) })
	if len(members) == 0 {
		panic("no process has the role " + role)
	}
	all := []span{{from: w.began}}
	for _, p := range members {
		var shared []span
		for _, away := range filter(troubles, func(s span) bool { return s.of == p.name && !s.accident }) {
			for _, s := range all {
				shared = append(shared, s.within(away.longer(startup))...)
			}
		}
		all = shared
	}
	return all
}

// within returns the part of s that lies in other, if any.
func (s span) within(other span) []span {
	if other.from.After(s.from) {
		s.from = other.from
	}
	if s.to.IsZero() || !other.to.IsZero() && other.to.Before(s.to) {
		s.to = other.to
	}
	if !s.to.IsZero() && s.to.Before(s.from) {
		return nil
	}
	return []span{s}
}

// uncovered returns how much of the time between from and to lies in none of the spans, and when the longest such part began.
func uncovered(from, to time.Time, spans []span) (free time.Duration, worst time.Time) {
	var longest time.Duration
	spans = append(filter(spans, func(s span) bool { return s.overlaps(from, to) }), span{from: to})
	slices.SortFunc(spans, func(a, b span) int { return a.from.Compare(b.from) })
	for _, s := range spans {
		gap := max(s.from.Sub(from), 0)
		free += gap
		if gap > longest {
			longest = gap
			worst = from
		}
		if s.to.IsZero() {
			break
		}
		if s.to.After(from) {
			from = s.to
		}
	}
	return free, worst
}

// isWell reports that all processes run, and that no accident still shows. Careful operators wait for that.
func (w *world) isWell() bool {
	return len(w.instances("")) == len(w.processes) && !w.shaken(time.Now(), time.Now(), "")
}
