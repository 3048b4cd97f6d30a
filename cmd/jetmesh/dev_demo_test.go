package main

import (
	"bytes"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"jetmesh/examples/platform/demo"
	"jetmesh/internal/devserver/freeport"
)

// The demo shows every state that it lists, by the command that it names, and at its end the books balance.
func TestDemoShowsEveryState(t *testing.T) {
	t.Parallel()
	admin := "127.0.0.1:" + strconv.Itoa(freeport.Take())
	dev := startDev(t, nil, "--demo", "--data", preparedDir(t), "--nats-port", strconv.Itoa(freeport.Take()), "--admin-listen", admin)
	// On a busy machine a short state may be over before it is looked for: the script begins anew.
	missing, end := slices.Clone(demo.States), time.Now().Add(5*time.Minute)
	for len(missing) > 0 {
		missing = slices.DeleteFunc(missing, func(s demo.State) bool {
			var out, failure bytes.Buffer
			if runHere(t.Context(), t, append(strings.Fields(s.Command), "--admin-url", "http://"+admin), &out, &failure) != exitOK {
				return false // nobody has asked for it yet
			}
			if !s.Shown.Match(out.Bytes()) {
				return false
			}
			t.Logf("%s, %s before the end", s.What, time.Until(end).Round(time.Second))
			return true
		})
		if time.Now().After(end) {
			t.Log(dev.stdout.String(), dev.stderr.String())
			for _, s := range missing {
				t.Errorf("it did not show that %s: jetmesh %s", s.What, s.Command)
			}
			return
		}
		time.Sleep(1500 * time.Millisecond) // between two looks: each state lasts for longer
	}
	dev.interrupt()
	if !regexp.MustCompile(`(?m)^The books balance`).MatchString(dev.stdout.String()) {
		t.Errorf("it ended with %s", dev.stdout.String())
	}
}
