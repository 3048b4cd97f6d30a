//go:build full && unix

package drill

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"
)

// probe prints, for each line it reads, the wall clock in Unix seconds and the seconds since it began.
const probe = `package main

import (
	"bufio"
	"fmt"
	"os"
	"time"
)

func main() {
	began := time.Now()
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		fmt.Println(time.Now().Unix(), int(time.Since(began).Seconds()))
	}
}
`

// The wall clock of a running process is stepped from outside, its monotonic clock is not.
func TestClockOfARunningProcessIsStepped(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	root, err := goCommand(t.Context(), "", "env", "GOROOT")
	if err != nil {
		t.Fatal(err)
	}
	overlay, err := writeOverlay(root, dir)
	if err != nil {
		t.Fatal(err)
	}
	source, exe, clock := filepath.Join(dir, "probe.go"), filepath.Join(dir, "probe"), filepath.Join(dir, "clock")
	if err := os.WriteFile(source, []byte(probe), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := goCommand(t.Context(), dir, "build", "-overlay", overlay, "-o", exe, source); err != nil {
		t.Fatal(err)
	}
	if err := stepClock(clock, 0); err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command(exe)
	cmd.Env = append(os.Environ(), clockVariable+"="+clock)
	in, err := cmd.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	out, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	defer cmd.Wait()
	defer in.Close()
	lines := bufio.NewReader(out)
	for _, step := range []time.Duration{0, time.Hour, -90 * time.Second, 2 * time.Second, 0} {
		if err := stepClock(clock, step); err != nil {
			t.Fatal(err)
		}
		before := time.Now()
		if _, err := io.WriteString(in, "\n"); err != nil {
			t.Fatal(err)
		}
		line, err := lines.ReadString('\n')
		if err != nil {
			t.Fatal(err)
		}
		var wall, since int64
		if _, err := fmt.Sscan(line, &wall, &since); err != nil {
			t.Fatal(err)
		}
		least, most := before.Add(step).Unix(), time.Now().Add(step).Unix()
		if wall < least || wall > most {
			t.Errorf("with a step of %s the wall clock says %d, want %d to %d", step, wall, least, most)
		}
		if since < 0 || since > 60 {
			t.Errorf("with a step of %s the monotonic clock says %d s", step, since)
		}
	}
}
