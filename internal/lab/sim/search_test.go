//go:build full

package sim

import (
	"cmp"
	"fmt"
	"maps"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

// A search plays histories on all cores, and keeps count.
type search struct {
	began time.Time
	begun atomic.Int64 // histories

	mu        sync.Mutex
	seed      uint64
	histories int
	lasted    time.Duration
	met       map[[2]string]bool
	verdicts  map[Verdict]int // of the histories
	groups    []*group
	tallies   map[string]Tally
}

// A group counts the violations of one rule by one subject.
type group struct {
	Violation // the first
	count     int
	file      string // the history of the first
	repeats   string
}

// TestSearch is `make sim`.
func TestSearch(t *testing.T) {
	if *searchFor == 0 {
		return
	}
	began := time.Now()
	s := &search{began: began, seed: cmp.Or(*firstSeed, uint64(began.Unix())*1000), met: map[[2]string]bool{}, verdicts: map[Verdict]int{}, tallies: map[string]Tally{}}
	var workers sync.WaitGroup
	for range runtime.GOMAXPROCS(0) {
		p := newPlayer(t)
		workers.Go(func() {
			for time.Since(began) < *searchFor && s.begun.Add(1) <= int64(*maxHistories) {
				s.try(p)
			}
		})
	}
	workers.Wait()
	s.report(time.Since(began))
	if err := s.err(); err != nil {
		t.Error(err)
	}
}

// err says why the search fails. Leads fail no search.
func (s *search) err() error {
	switch {
	case s.verdicts[Broken] > 0:
		return fmt.Errorf("%d of %d histories are broken", s.verdicts[Broken], s.histories)
	case s.verdicts[Unknown]*10 > s.histories:
		return fmt.Errorf("the machine was too slow for %d of %d histories: run the search alone", s.verdicts[Unknown], s.histories)
	}
	return nil
}

func (s *search) try(p *player) {
	s.mu.Lock()
	seed := s.seed
	s.seed++
	wanted := strings.FieldsFunc(*with, func(r rune) bool { return r == ',' })
	if missing := s.missing(); seed%2 == 0 && s.histories > 200 && len(missing) > 0 { // chance alone leaves rare pairs out
		wanted = append(wanted, strings.Split(missing[seed/2%uint64(len(missing))], "+")...)
	}
	s.mu.Unlock()
	r := p.judge(Generate(seed, wanted...))
	if verdictOf(r.Violations) == Unknown && p.hangs(r.history) {
		r.Violations = append(r.Violations, Violation{died, "simulator", "it has twice not ended, although an empty history ends promptly"})
	}
	for _, g := range s.count(seed, r) {
		switch {
		case *shrinkRuns == 0:
		case g.verdict() == Lead:
			g.repeats = p.repeats(r.history, g.Violation)
		case g.verdict() == Broken:
			small := p.shrink(r, g.Violation)
			g.file = small.save(fmt.Sprintf("%s-%d-shrunk", g.Rule, seed))
			g.repeats = p.repeats(small.history, g.Violation)
			fmt.Printf("\n%s\n# %s: %s\n%s\n", g.file, g.repeats, small.Violations, small.history)
			return // its other violations mostly have the same cause
		}
	}
}

// hangs reports whether a history, and not the machine, is to blame for a run that has not ended.
func (p *player) hangs(h History) bool {
	machineIsQuick := func() bool {
		began := time.Now()
		return len(p.play(nil).Violations) == 0 && time.Since(began) < 10*time.Second // it usually takes one or two
	}
	return machineIsQuick() && verdictOf(p.judge(h).Violations) == Unknown && machineIsQuick()
}

// count notes a run, and saves it if it has violations. It returns the groups that the run has begun.
func (s *search) count(seed uint64, r recording) (begun []*group) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.verdicts[verdictOf(r.Violations)]++
	s.histories++
	s.lasted += r.Lasted
	for i, a := range r.Acted {
		for _, b := range r.Acted[i+1:] {
			s.met[[2]string{a, b}] = true
		}
	}
	for rule, t := range r.Tallies {
		s.tallies[rule] = Tally{s.tallies[rule].Checks + t.Checks, s.tallies[rule].Excused + t.Excused}
	}
	for _, v := range r.Violations {
		fmt.Printf("%s, seed %d, %s: %.400s\n", time.Since(s.began).Round(time.Second), seed, v.verdict(), v)
		file := r.save(fmt.Sprintf("%s-%d", v.Rule, seed))
		if i := slices.IndexFunc(s.groups, func(g *group) bool { return g.sameRule(v) }); i >= 0 {
			s.groups[i].count++
		} else {
			begun = append(begun, &group{Violation: v, count: 1, file: file})
		}
	}
	s.groups = append(s.groups, begun...)
	return begun
}

// repeats says how often a history violates a rule again.
func (p *player) repeats(h History, v Violation) string {
	const runs = 5
	failures := 0
	for range runs {
		if slices.ContainsFunc(p.judge(h).Violations, v.sameRule) {
			failures++
		}
	}
	return fmt.Sprintf("repeats in %d of %d runs", failures, runs)
}

// shrink returns a run of a shorter history that violates the same rule. It gives each candidate one try if the violation
// repeats at once, and otherwise three.
func (p *player) shrink(r recording, v Violation) recording {
	fails := func(h History) bool {
		again := p.judge(h)
		failed := slices.ContainsFunc(again.Violations, v.sameRule)
		if failed {
			r = again
		}
		return failed
	}
	if fails(r.history) {
		Shrink(r.history, v, *shrinkRuns, fails)
	} else {
		Shrink(r.history, v, *shrinkRuns/3, func(h History) bool { return slices.ContainsFunc([]History{h, h, h}, fails) })
	}
	return r
}

// missing returns the pairs of features that can meet, and have not.
func (s *search) missing() (pairs []string) {
	for _, a := range features {
		for _, b := range features {
			if a.name < b.name && !s.met[[2]string{a.name, b.name}] && conflict([]*feature{a, b}) == nil {
				pairs = append(pairs, a.name+"+"+b.name)
			}
		}
	}
	return pairs
}

func (s *search) report(took time.Duration) {
	missing, pairs := s.missing(), len(features)*(len(features)-1)/2
	for _, f := range features {
		pairs -= len(f.excludes)
	}
	fmt.Printf("%d histories in %s (%.0f an hour), %.1f fake hours, %d of %d pairs of features met\n",
		s.histories, took.Round(time.Second), float64(s.histories)/took.Hours(), s.lasted.Hours(), pairs-len(missing), pairs)
	if len(missing) > 0 && len(missing) <= 30 {
		fmt.Println("not met:", strings.Join(missing, " "))
	}
	fmt.Printf("%-14s %8s %8s\n", "rule", "checks", "excused")
	for _, rule := range slices.Sorted(maps.Keys(s.tallies)) {
		fmt.Printf("%-14s %8d %8d\n", rule, s.tallies[rule].Checks, s.tallies[rule].Excused)
	}
	slices.SortStableFunc(s.groups, func(a, b *group) int { return cmp.Or(byVerdict(a.Violation, b.Violation), cmp.Compare(a.Rule, b.Rule)) })
	for _, g := range s.groups {
		fmt.Printf("%-7s %3d × %s %s; the first %s\n              %s\n", g.verdict(), g.count, g.Rule, g.Subject, cmp.Or(g.repeats, "was not played again"), g.file)
	}
	fmt.Printf("%d passed, %d with leads, %d unknown, %d broken\n", s.verdicts[Passed], s.verdicts[Lead], s.verdicts[Unknown], s.verdicts[Broken])
}
