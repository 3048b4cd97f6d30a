//go:build full

package sim

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"runtime/pprof"
	"testing"
	"time"

	"jetmesh/internal/testkit/faketime"
)

// TestChild is the process of one run.
func TestChild(t *testing.T) {
	if os.Getenv(historyVariable) == "" {
		return
	}
	if file := os.Getenv("JETMESH_SIM_PROFILE"); file != "" {
		check(pprof.StartCPUProfile(must(os.Create(file))))
	}
	faketime.Run(t, Template, func(t *testing.T) {
		var log io.Writer
		if os.Getenv(logVariable) != "" {
			log = os.Stdout
		}
		result := Play(t, must(Parse(os.Getenv(historyVariable))), log)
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
}

func newPlayer(t *testing.T) *player {
	t.Cleanup(func() {
		if t.Skipped() && (*searchFor != 0 || *historyFile != "") {
			t.Error("no history has run") // otherwise `make sim` would print only "ok"
		}
	})
	return &player{t, faketime.NewHost(t, Template), t.TempDir()}
}

// play returns the result and the output of a run. A run that dies has broken the rule "crash".
func (p *player) play(h History, env ...string) (r Result, output string) {
	file := filepath.Join(p.dir, "result")
	defer os.Remove(file)
	ctx, cancel := context.WithTimeout(p.t.Context(), 5*time.Minute)
	defer cancel()
	out, err := p.host.Run(ctx, "TestChild", append(env, historyVariable+"=#\n"+h.String(), resultVariable+"="+file)...)
	if data, missing := os.ReadFile(file); missing != nil || json.Unmarshal(data, &r) != nil {
		r.Violations = []Violation{{"died", "simulator", fmt.Sprintf("%v: %.3000s", err, out)}}
	}
	return r, string(out)
}

// TestHistory is `make sim HISTORY=file`.
func TestHistory(t *testing.T) {
	if *historyFile == "" {
		return
	}
	h := must(Parse(string(must(os.ReadFile(*historyFile)))))
	p := newPlayer(t)
	if *shrinkFile {
		small, v := p.shrink(h, p.judge(h).Violations[0])
		t.Fatalf("\n# %s: %s\n%s", p.repeats(small, v), v, small)
	}
	r, output := p.play(h, logVariable+"=1")
	fmt.Print(output)
	for _, v := range r.Violations {
		t.Errorf("%.300s", v)
	}
}
