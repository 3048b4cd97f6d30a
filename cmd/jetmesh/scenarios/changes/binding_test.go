//go:build full

package changes

import (
	"strings"
	"testing"

	"jetmesh/cmd/jetmesh/internal/operate"
	"jetmesh/internal/lab/testkit/clitest"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/internal/operator"
)

func TestChangeOfTheDatabaseUnderOneName(t *testing.T) {
	c := clitest.NewChangingMesh(t)
	other := pgtest.Pool(t, meshtest.Migrate)
	ours, theirs := c.Pool.Config().ConnString(), other.Config().ConnString()
	c.Deploy("first", clitest.ServiceCode{Name: "mail", Consumers: "mail", Inbox: c.Inbox()})
	c.Traffic("mail")
	c.Works("first")
	c.Deploy("copied", clitest.ServiceCode{Name: "mail", Consumers: "mail", Inbox: operator.Database{DB: other, Schema: "mesh"}})
	meshtest.Await(t, "doctor to name the command", func() bool {
		_, out, _ := clitest.RunCommand(t, c.AsOperator([]string{"doctor", "--timeout", "60s"})...)
		return strings.Contains(strings.Join(strings.Fields(out), " "), "jetmesh subs move mail mail")
	})
	c.Works("first")
	if n := c.Lookup(c.By, "copied"); n > 0 {
		t.Errorf("the copied service has got %d events", n)
	}

	move := func(code int, want string, flags ...string) {
		t.Helper()
		c.Jetmesh(code, want, append([]string{"subs", "move", "mail", "mail"}, flags...)...)
	}
	move(exitUsage, "unless --to-inbox-url")
	move(operate.ExitConflict, "mail is bound to", "--inbox-url", theirs, "--to-inbox-url", theirs)
	move(exitOK, "mail is now bound", "--to-inbox-url", theirs)
	c.Works("copied")
	move(exitOK, "0 inbox notes copied", "--no-inbox", "--to-inbox-url", ours)
	c.Works("first")
	c.EachOnce()
}
