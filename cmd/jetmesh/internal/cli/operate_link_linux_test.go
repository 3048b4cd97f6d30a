//go:build full

package cli

import (
	"io"
	"os/exec"
	"strings"
	"testing"

	"jetmesh/admin"
	"jetmesh/internal/lab/testkit/clitest"
	"jetmesh/internal/lab/testkit/meshtest"
)

// A person at a terminal is led to the page that shows the same; programs are not.
func TestAnswersLeadToTheConsole(t *testing.T) {
	t.Parallel()
	meshtest.Jobs(t)
	const console = "https://mesh.example.com"
	o := operated(t, func(c *admin.Config) { c.ConsoleURL = console })
	o.failing()
	ids := o.writeFailed(2)
	screen := func(line string) string {
		t.Helper()
		ours, theirs := terminal(t)
		cmd := exec.CommandContext(t.Context(), clitest.Program(t), strings.Fields(line)...)
		cmd.Env = append(clitest.CleanEnv(), clitest.VariablesOf(t)...)
		cmd.Stdin = theirs
		cmd.Stdout = theirs
		cmd.Stderr = theirs
		err := cmd.Start()
		theirs.Close()
		if err != nil {
			t.Fatal(err)
		}
		shown, _ := io.ReadAll(ours) // an error is the terminal's end
		if err := cmd.Wait(); err != nil {
			t.Fatalf("jetmesh %s: %v: %s", line, err, shown)
		}
		return strings.TrimSpace(string(shown))
	}
	for line, page := range map[string]string{
		"overview": "",
		"events ls --subscriber mail --status failed --limit 1 --all": "/events?consumer=mail&status=failed",
		"events show " + ids[0]:                     "/events/" + ids[0],
		"events summary --errors --subscriber mail": "/failures?consumer=mail",
		"subs show mail":                            "/subscriptions/mail",
		"commands ls":                               "/commands",
		"rules ls":                                  "/notifications",
		"trace " + ids[0]:                           "/find?id=" + ids[0],
	} {
		if shown := screen(line); !strings.HasSuffix(shown, "\n"+console+page) {
			t.Errorf("jetmesh %s ends with %q, want %s", line, shown, page)
		}
	}
	for _, line := range []string{"events show " + ids[0] + " " + ids[1], "events ls -o json", "events skip " + ids[0]} {
		if shown := screen(line); strings.Contains(shown, console) {
			t.Errorf("jetmesh %s prints %s, want no console link", line, shown)
		}
	}
	if _, out, errs := runCommand(t, "events", "ls"); strings.Contains(out+errs, console) {
		t.Errorf("a program is shown %s%s", out, errs)
	}
}
