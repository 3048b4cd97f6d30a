package cli

import (
	"testing"

	"jetmesh/cmd/jetmesh/internal/operate"
	"jetmesh/internal/testkit/clitest"
)

func TestChangeHoldOnFailure(t *testing.T) {
	c := clitest.NewChangingMesh(t)
	c.Deploy("plain", clitest.ServiceCode{Name: "mail", Consumers: "mail"})
	c.Traffic("mail")
	c.Works("plain")
	c.Jetmesh(operate.ExitUsage, "add --ordered", "subs", "set", "mail", "--hold-on-failure")
	c.Jetmesh(exitOK, "holds aggregates on failure", "subs", "set", "mail", "--ordered", "--hold-on-failure")
	c.Works("plain")
	c.Jetmesh(exitOK, "holds on failure", "subs", "ls")
	c.Jetmesh(exitOK, "an exhausted event holds its aggregate", "subs", "show", "mail")
	c.Jetmesh(operate.ExitConflict, "add --hold-on-failure=false", "subs", "set", "mail", "--ordered=false")
	c.Jetmesh(exitOK, "does not hold aggregates", "subs", "set", "mail", "--hold-on-failure=false")
	c.Works("plain")
	c.EachOnce()
}
