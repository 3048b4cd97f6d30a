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
	pollInterval = 10 * time.Second
	// hangTimeout starts once the runtime reports a goroutine as blocked for a minute. In total, a test counts as hung
	// after about 100 s in one place.
	hangTimeout = 30 * time.Second
	maxStacks   = 60
)

// watch exits the process when a test hangs, after printing the test's name and the stacks. It returns when ended is
// closed.
func watch(ended <-chan struct{}) {
	since := map[string]time.Time{}
	tick := time.NewTicker(pollInterval)
	defer tick.Stop()
	for {
		select {
		case <-ended:
			return
		case <-tick.C:
		}
		runtime.GC() // the runtime records since when a goroutine waits only during a GC
		waiting := map[string]time.Time{}
		for _, g := range stacks(longWait) {
			test := g.blockedTest()
			if test == "" {
				continue
			}
			began, known := since[g.text]
			if !known {
				began = time.Now()
			}
			waiting[g.text] = began
			if time.Since(began) >= hangTimeout {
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

// stacks returns the stacks of the goroutines whose state matches.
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

// blockedTest returns the name of the test that this goroutine runs, or "". It also returns "" if the test is waiting
// for its turn, its subtests, or a command: on a busy machine the compiler takes minutes. So may a long sleep on fake
// time, whose clock package faketime watches.
func (g stack) blockedTest() (test string) {
	if !strings.Contains(g.text, "\ntesting.tRunner") || strings.HasPrefix(g.state, "sleep (durable)") {
		return ""
	}
	frames := strings.Split(g.text, "\n")
	for i := 0; i < len(frames); i += 2 { // each frame has a second line with its file and line number
		name := frames[i]
		if strings.HasPrefix(name, "os/exec.(*Cmd).Run") {
			return ""
		}
		if strings.HasPrefix(name, "sync.(*Once).") && test == "" {
			return "" // another test runs the function, such as a build
		}
		if strings.HasPrefix(name, "testing.") {
			if test == "" {
				return "" // waiting for its turn or its subtests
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

// WriteStacks prints the stacks of this module's goroutines, grouping identical ones. It omits tests that wait for
// their turn, and shows only this module's frames.
func WriteStacks(w io.Writer) {
	count := map[string]int{}
	var order []string
	for _, g := range stacks(anyState) {
		own := g.ownFrames()
		if own == "" || strings.Contains(g.text, "leaktest.") || strings.Contains(g.text, "testing.(*T).Parallel") {
			continue
		}
		text := "[" + g.state + "]\n" + own
		count[text]++
		if count[text] == 1 {
			order = append(order, text)
		}
	}
	for i, text := range order {
		if i == maxStacks {
			fmt.Fprintf(w, "… and %d more kinds\n", len(order)-i)
			return
		}
		fmt.Fprintf(w, "%d × %s", count[text], text)
	}
}

// ownFrames formats the stack's frames that belong to this module, preceded by the outside function that the innermost
// one called.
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
