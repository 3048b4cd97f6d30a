package leaktest

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"path"
	"regexp"
	"runtime"
	"strings"
	"time"

	"jetmesh/internal/obs/version"
)

const (
	lookEvery = 10 * time.Second
	// hangsAfter follows the first minute, which the runtime itself counts: a test that stands at one place for some 100 s hangs.
	hangsAfter = 30 * time.Second
	mostStacks = 60
)

// watch ends the process when a test hangs, and says which and where. It returns when ended is closed.
func watch(ended <-chan struct{}) {
	since := map[string]time.Time{}
	tick := time.NewTicker(lookEvery)
	defer tick.Stop()
	for {
		select {
		case <-ended:
			return
		case <-tick.C:
		}
		runtime.GC() // only then does the runtime note since when a goroutine waits
		waiting := map[string]time.Time{}
		for _, g := range stacks(longWait) {
			test := g.waitsInTest()
			if test == "" {
				continue
			}
			began, known := since[g.text]
			if !known {
				began = time.Now()
			}
			if waiting[g.text] = began; time.Since(began) >= hangsAfter {
				fmt.Printf("--- FAIL: %s hangs\n", test)
				WriteStacks(os.Stdout)
				os.Exit(1)
			}
		}
		since = waiting
	}
}

// A stack is one goroutine's stack trace.
type stack struct {
	state string
	text  string // without the parts that change while the goroutine is blocked
}

var (
	longWait = regexp.MustCompile(`minutes`)
	anyState = regexp.MustCompile(``)

	header  = regexp.MustCompile(`^goroutine \d+ .*?\[(.*?)\]:\n`)
	numbers = regexp.MustCompile(`\(0x[^)\n]*\)|\(\{0x.*\)| \+0x[0-9a-f]+|\?|in goroutine \d+`)
)

// stacks are those of the goroutines whose state matches.
func stacks(state *regexp.Regexp) (list []stack) {
	buf := make([]byte, 1<<20)
	for {
		n := runtime.Stack(buf, true)
		if n < len(buf) || len(buf) >= 64<<20 {
			buf = buf[:n]
			break
		}
		buf = make([]byte, 2*len(buf))
	}
	for part := range bytes.SplitSeq(buf, []byte("\n\n")) {
		if found := header.FindSubmatch(part); found != nil && state.Match(found[1]) {
			list = append(list, stack{string(found[1]), numbers.ReplaceAllString(string(part[len(found[0]):]), "")})
		}
	}
	return list
}

// waitsInTest returns the function of a test that has waited for a minute at one place, other than for its turn, its subtests, or the
// end of a command: on a busy machine the compiler takes minutes.
func (g stack) waitsInTest() (test string) {
	if !strings.Contains(g.text, "\ntesting.tRunner") {
		return ""
	}
	frames := strings.Split(g.text, "\n")
	for i := 0; i < len(frames); i += 2 { // each has a second line with its place
		name := frames[i]
		if strings.HasPrefix(name, "os/exec.(*Cmd).Run") {
			return ""
		}
		if strings.HasPrefix(name, "testing.") {
			if test == "" {
				return "" // its turn, or its subtests
			}
			return test
		}
		if strings.Contains(name, "/") && strings.Contains(name, ".Test") {
			test = name
		} else if test == "" && strings.HasPrefix(name, version.Module+"/") {
			test = name
		}
	}
	return test
}

// WriteStacks tells where this module's goroutines are, alike ones once. It leaves out tests that wait for their turn, and shows only
// this module's frames.
func WriteStacks(w io.Writer) {
	count := map[string]int{}
	var order []string
	for _, g := range stacks(anyState) {
		own := g.ownFrames()
		if own == "" || strings.Contains(g.text, "leaktest.") || strings.Contains(g.text, "testing.(*T).Parallel") {
			continue
		}
		text := "[" + g.state + "]\n" + own
		if count[text]++; count[text] == 1 {
			order = append(order, text)
		}
	}
	for i, text := range order {
		if i == mostStacks {
			fmt.Fprintf(w, "… and %d more kinds\n", len(order)-i)
			return
		}
		fmt.Fprintf(w, "%d × %s", count[text], text)
	}
}

// ownFrames has a line for each frame in this module, after the call that left it.
func (g stack) ownFrames() string {
	var b strings.Builder
	lines, called := strings.Split(g.text, "\n"), ""
	for i := 0; i+1 < len(lines); i += 2 {
		name, place := lines[i], strings.TrimSpace(lines[i+1])
		if !strings.HasPrefix(strings.TrimPrefix(name, "created by "), version.Module+"/") {
			called = "\t" + name + "\n"
			continue
		}
		if b.Len() == 0 {
			b.WriteString(called)
		}
		fmt.Fprintf(&b, "\t%s %s\n", strings.TrimSpace(name), path.Base(place))
	}
	return b.String()
}
