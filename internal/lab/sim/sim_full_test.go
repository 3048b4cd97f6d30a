//go:build full

package sim

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"runtime/pprof"
	"slices"
	"strings"
	"testing"
	"time"

	"jetmesh/internal/lab/testkit/faketime"
)

// TestChild is the process of one run.
func TestChild(t *testing.T) {
	if os.Getenv(historyVariable) == "" {
		return
	}
	if file := os.Getenv("JETMESH_SIM_PROFILE"); file != "" {
		check(pprof.StartCPUProfile(must(os.Create(file))))
	}
	features = append(features, &sabotage)
	faketime.Run(t, Template, func(t *testing.T) {
		result := Play(t, must(Parse(os.Getenv(historyVariable))), os.Stdout)
		check(os.WriteFile(os.Getenv(resultVariable), must(json.Marshal(result)), 0o600))
		pprof.StopCPUProfile()
		os.Exit(0) // stopping the world's processes would take as long as the history
	})
}

// A player runs histories, one at a time.
type player struct {
	t    *testing.T
	host *faketime.Host
	dir  string
	env  []string // of each run
}

func newPlayer(t *testing.T) *player {
	t.Cleanup(func() {
		if t.Skipped() && isCommand() {
			t.Error("no history has run") // otherwise `make sim` would print only "ok"
		}
	})
	return &player{t: t, host: faketime.NewHost(t, Template), dir: t.TempDir()}
}

// playEach shares a list among two players.
func playEach[T any](t *testing.T, list []T, play func(*player, T)) {
	players := make(chan *player, min(len(list), 2))
	for range cap(players) {
		players <- newPlayer(t)
	}
	for _, item := range list {
		p := awaitPlayer(players)
		go func() {
			defer func() { players <- p }()
			play(p, item)
		}()
	}
	for range cap(players) {
		awaitPlayer(players)
	}
}

// awaitPlayer wakes now and then, so that leaktest takes no slow history for a hanging test. A history has its own limit.
func awaitPlayer(idle <-chan *player) *player {
	for {
		select {
		case p := <-idle:
			return p
		case <-time.After(10 * time.Second):
		}
	}
}

// A recording is a history with the result and the log of one run.
type recording struct {
	Result
	history History
	log     string
}

func (p *player) play(h History) recording {
	file := filepath.Join(p.dir, "result")
	defer os.Remove(file)
	ctx, cancel := context.WithTimeout(p.t.Context(), 5*time.Minute)
	defer cancel()
	out, err := p.host.Run(ctx, "TestChild", append(slices.Clone(p.env), historyVariable+"=#\n"+h.String(), resultVariable+"="+file)...)
	r := recording{history: h, log: string(out)}
	if data, missing := os.ReadFile(file); missing != nil || json.Unmarshal(data, &r.Result) != nil {
		r.Violations = violationsOfUnfinished(r.log, err)
	}
	return r
}

var (
	loggedViolation = regexp.MustCompile(`(?m)^\S+ ERR (?:BROKEN|LEAD) (\S+) (.*?): (.*)$`)
	causeOfDeath    = regexp.MustCompile(`(?m)^(panic:|fatal error:|faketime:|--- FAIL).*\n?.*`)
)

// violationsOfUnfinished returns what a run without a result has logged, and why it has ended.
func violationsOfUnfinished(log string, err error) (found []Violation) {
	for _, m := range loggedViolation.FindAllStringSubmatch(log, -1) {
		found = append(found, Violation{m[1], m[2], m[3]})
	}
	rule := died
	if errors.Is(err, faketime.ErrTooSlow) {
		rule = tooSlow
	}
	return append(found, Violation{rule, "simulator", fmt.Sprintf("%v: %s", err, causeOfDeath.FindString(log))})
}

// judge plays a history, and its twin if it has one.
func (p *player) judge(h History) recording {
	r, twin := p.play(h), Twin(h)
	if twin == nil || verdictOf(r.Violations) > Lead {
		return r
	}
	other := p.play(twin)
	for _, v := range other.Violations {
		if !slices.ContainsFunc(r.Violations, v.sameRule) {
			r.Violations = append(r.Violations, v)
		}
	}
	r.Lasted += other.Lasted
	r.log += "> the same history with other drivers, batches and processes\n" + other.log
	r.Tallies["equivalence"] = Tally{Checks: 1}
	// The rules twice and repeated judge how often an event has its effect.
	if verdictOf(r.Violations) <= Lead && !slices.Equal(slices.Compact(slices.Clone(r.Outcome)), slices.Compact(slices.Clone(other.Outcome))) {
		text := fmt.Sprintf("the effects are %q, but with other drivers, batches and processes %q", r.Outcome, other.Outcome)
		r.Violations = append(r.Violations, Violation{"equivalence", "handlers", text})
	}
	return r
}

// save writes name.txt, and returns its path. name.log has the log, since another run may not fail again.
func (r recording) save(name string) string {
	var text strings.Builder
	for _, v := range r.Violations {
		fmt.Fprintln(&text, "#", strings.ReplaceAll(v.String(), "\n", "\n# "))
	}
	text.WriteString(r.history.String())
	path := must(filepath.Abs(filepath.Join(*failuresDir, name)))
	check(os.MkdirAll(*failuresDir, 0o755))
	check(os.WriteFile(path+".txt", []byte(text.String()), 0o644))
	check(os.WriteFile(path+".log", []byte(r.log), 0o644))
	return path + ".txt"
}

// TestHistory is `make sim HISTORY=file`. A lead fails it too.
func TestHistory(t *testing.T) {
	if *historyFile == "" {
		return
	}
	p := newPlayer(t)
	r := p.judge(readHistory(*historyFile))
	if *shrinkFile && len(r.Violations) > 0 {
		v := slices.MaxFunc(r.Violations, byVerdict)
		small := p.shrink(r, v)
		t.Fatalf("\n# %s: %s\n%s", p.repeats(small.history, v), small.Violations, small.history)
	}
	fmt.Print(r.log)
	for _, v := range r.Violations {
		t.Errorf("%s: %.300s", v.verdict(), v)
	}
}

func byVerdict(a, b Violation) int { return cmp.Compare(a.verdict(), b.verdict()) }
