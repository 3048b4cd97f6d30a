package main

import (
	"testing"

	"jetmesh/cmd/jetmesh/internal/operate"
)

func TestChangeHoldOnFailure(t *testing.T) {
	c := newChangingMesh(t)
	c.deploy("plain", serviceCode{name: "mail", consumers: "mail"})
	c.traffic("mail")
	c.works("plain")
	c.jetmesh(operate.ExitUsage, "add --ordered", "subs", "set", "mail", "--hold-on-failure")
	c.jetmesh(exitOK, "holds aggregates on failure", "subs", "set", "mail", "--ordered", "--hold-on-failure")
	c.works("plain")
	c.jetmesh(exitOK, "holds on failure", "subs", "ls")
	c.jetmesh(exitOK, "an exhausted event holds its aggregate", "subs", "show", "mail")
	c.jetmesh(operate.ExitConflict, "add --hold-on-failure=false", "subs", "set", "mail", "--ordered=false")
	c.jetmesh(exitOK, "does not hold aggregates", "subs", "set", "mail", "--hold-on-failure=false")
	c.works("plain")
	c.eachOnce()
}
