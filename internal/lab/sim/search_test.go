//go:build full

package sim

import (
	"cmp"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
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
	t     *testing.T
	found atomic.Bool  // what -until asks for
	begun atomic.Int64 // histories

	mu        sync.Mutex
	seed      uint64
	histories int
	lasted    time.Duration
	met       map[[2]string]bool
	seen      map[string]int // by rule and subject
	tallies   map[string]Tally
}

// TestSearch is `make sim`.
func TestSearch(t *testing.T) {
	if *searchFor == 0 || *gate != "" {
		return
	}
	began := time.Now()
	s := &search{t: t, seed: cmp.Or(*firstSeed, uint64(began.Unix())*1000), met: map[[2]string]bool{}, seen: map[string]int{}, tallies: map[string]Tally{}}
	var workers sync.WaitGroup
	for range runtime.GOMAXPROCS(0) {
		p := newPlayer(t)
		workers.Go(func() {
			for time.Since(began) < *searchFor && !s.found.Load() && s.begun.Add(1) <= int64(*maxHistories) {
				s.try(p, began)
			}
		})
	}
	workers.Wait()
	s.report(time.Since(began))
}

func (s *search) try(p *player, began time.Time) {
	s.mu.Lock()
	seed := s.seed
	s.seed++
	wanted := strings.FieldsFunc(*with, func(r rune) bool { return r == ',' })
	if missing := s.missing(); seed%2 == 0 && s.histories > 200 && len(missing) > 0 { // chance alone leaves rare pairs out
		wanted = append(wanted, strings.Split(missing[seed/2%uint64(len(missing))], "+")...)
	}
	s.mu.Unlock()
	h := Generate(seed, wanted...)
	s.count(seed, h, p.judge(h), p, began)
}

// count notes a result, and shrinks the first failure of its kind.
func (s *search) count(seed uint64, h History, r Result, p *player, began time.Time) {
	s.mu.Lock()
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
	var fresh []Violation
	for _, v := range r.Violations {
		fmt.Printf("%s, seed %d: %.400s\n", time.Since(began).Round(time.Second), seed, v)
		s.t.Fail()
		if regexp.MustCompile("^(" + *untilRule + ")$").MatchString(v.Rule) {
			s.found.Store(true)
		}
		s.save(h, v, seed)
		s.seen[v.Rule+" "+v.Subject]++
		if s.seen[v.Rule+" "+v.Subject] == 1 {
			fresh = append(fresh, v)
		}
	}
	s.mu.Unlock()

	if len(fresh) > 0 && *shrinkRuns > 0 {
		small, v := p.shrink(h, fresh[0])
		fmt.Printf("\n%s\n# seed %d, %s: %s\n%s\n", s.save(small, v, seed), seed, p.repeats(small, v), v, small)
	}
}

// repeats says how often a history breaks a rule again.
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

// judge plays a history, and its twin if it has one.
func (p *player) judge(h History) Result {
	r, _ := p.play(h)
	if twin := Twin(h); twin != nil && len(r.Violations) == 0 {
		other, _ := p.play(twin)
		r.Violations = other.Violations
		r.Lasted += other.Lasted
		r.Tallies["equivalence"] = Tally{Checks: 1}
		if len(r.Violations) == 0 && !slices.Equal(r.Outcome, other.Outcome) {
			r.Violations = []Violation{{"equivalence", "handlers", fmt.Sprintf("the effects are %q, but with other drivers, batches and processes %q", r.Outcome, other.Outcome)}}
		}
	}
	return r
}

// shrink gives each candidate one try if the failure repeats at once, and otherwise three.
func (p *player) shrink(h History, v Violation) (History, Violation) {
	fails := func(h History) bool {
		found := p.judge(h).Violations
		i := slices.IndexFunc(found, v.sameRule)
		if i >= 0 {
			v = found[i]
		}
		return i >= 0
	}
	if fails(h) {
		h = Shrink(h, v, *shrinkRuns, fails)
	} else {
		h = Shrink(h, v, *shrinkRuns/3, func(h History) bool { return slices.ContainsFunc([]History{h, h, h}, fails) })
	}
	return h, v
}

func (s *search) save(h History, v Violation, seed uint64) string {
	file := filepath.Join(cmp.Or(*failuresDir, os.TempDir()), fmt.Sprintf("%s-%d.txt", v.Rule, seed))
	check(os.MkdirAll(filepath.Dir(file), 0o755))
	check(os.WriteFile(file, fmt.Appendf(nil, "# %s\n%s", strings.ReplaceAll(v.String(), "\n", "\n# "), h), 0o644))
	return file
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
	for _, name := range slices.Sorted(maps.Keys(s.seen)) {
		fmt.Printf("%5d × %s\n", s.seen[name], name)
	}
}
