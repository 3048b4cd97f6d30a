package flow

import (
	"strings"
	"testing"

	"jetmesh/mesh"
)

type (
	centsPaid  struct{ Cents int }
	amountPaid struct {
		Cents  *int
		Amount int `json:",omitempty"`
	}
)

func TestAwaitedEventThatLacksAFieldStallsUntilADeploy(t *testing.T) {
	t.Parallel()
	outdated := Await[booking](mesh.Topic[centsPaid]{Type: "paid"})
	for name, step := range map[string]Step[booking]{
		"Apply": outdated.Apply(func(b *booking, p centsPaid) { b.Cents = p.Cents }),
		"Check": outdated.Check(func(booking, centsPaid) error { return nil }),
	} {
		s := startScript(t, step)
		if got := s.play(`paid:{"Amount":4200}`); got != "running code_failed" || !strings.Contains(s.flow.Error, `field "Cents" is missing`) {
			t.Errorf("%s: the flow is %q with %q, want a stall that names the field", name, got, s.flow.Error)
		}
		s.deploy(Await[booking](mesh.Topic[amountPaid]{Type: "paid"}).Apply(func(b *booking, p amountPaid) { b.Cents = p.Amount }))
		if got := s.play("retry"); got != "done" || !strings.Contains(string(s.flow.Data), "4200") {
			t.Errorf("%s: after the deploy the flow is %q with the data %s", name, got, s.flow.Data)
		}
	}
	if got := startScript(t, outdated).play(`paid:{"Amount":4200}`); got != "done" {
		t.Errorf("a step that does not read its event is %q", got)
	}
}

// Late may take any event for a payment, and Check cannot tell whether this one is a refusal.
func TestLateEventThatCheckCannotReadFlagsTheFlow(t *testing.T) {
	t.Parallel()
	s := startScript(t, Await[booking](mesh.Topic[centsPaid]{Type: "paid"}).Check(func(booking, centsPaid) error { return Refused("no") }))
	if got := s.play(`cancel paid:{"Amount":4200}`); got != "undone mismatch" || !strings.Contains(s.flow.Error, `field "Cents" is missing`) {
		t.Errorf("the flow is %q with %q, want a flag that names the field", got, s.flow.Error)
	}
}

func TestOwnDataMayLackAField(t *testing.T) {
	t.Parallel()
	s := startScript(t, await("paid").Apply(func(b *booking, tip int) { b.Tip = tip }))
	s.flow.Data = []byte(`{"Cents":100}`)
	if got := s.play("paid:5"); got != "done" {
		t.Errorf("the flow is %q with %q", got, s.flow.Error)
	}
}
