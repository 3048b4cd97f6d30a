package flowstate

import (
	"bytes"
	"encoding/json"
	"fmt"
	"hash/crc32"
	"slices"
)

// A deploy may add a second step of one type, and name only one of these twins. If it names the older one, the new step
// has the name that open flows have stored. They must not run it.
//
// A named twin that follows all of a flow's steps was appended. That does not settle the flow's last step: a step
// that is inserted directly before it gives the same list of names. So the flow keeps a digest of what that step would do.

// addedTwins returns the positions of a step's twins that the flow did not start with.
func (d *Definition) addedTwins(f *Flow, def *StepDefinition) (positions []int) {
	for _, name := range def.Twins {
		if f.GuardsNames && f.stepNamed(name).Name == "" {
			positions = append(positions, d.position(name))
		}
	}
	return positions
}

func (d *Definition) position(name string) int {
	return slices.IndexFunc(d.Steps, func(s StepDefinition) bool { return s.Name == name })
}

// followsAll reports whether the definition has all of the flow's steps, in their order, before a position.
func (d *Definition) followsAll(f *Flow, position int) bool {
	last := -1
	for _, s := range f.Steps {
		next := d.position(s.Name)
		if next <= last {
			return false
		}
		last = next
	}
	return position > last
}

// ownership says whether the step that has a stored name is the flow's own, as far as the order of steps shows.
type ownership int

const (
	own ownership = iota
	ownIfDigestMatches
	unclear
)

func (d *Definition) ownership(f *Flow, s *Step, def *StepDefinition) ownership {
	twins := d.addedTwins(f, def)
	switch {
	case len(twins) == 0:
		return own
	case !d.followsAll(f, slices.Min(twins)):
		return unclear
	case s.Name != f.lastStep().Name:
		return own
	case s.Digest == 0: // release 0.5 has stored the flow
		return unclear
	}
	return ownIfDigestMatches
}

func (f *Flow) lastStep() *Step { return &f.Steps[len(f.Steps)-1] }

// digest sums up what the step would send and wait for. It is never 0.
func (d *StepDefinition) digest(data json.RawMessage) uint32 {
	var payload []byte
	if d.Request != nil {
		payload, _ = d.Request(data) // earlier steps may not have filled in the data yet
	}
	text := fmt.Appendf(nil, "%s %s %s %d %t %t %t", payload, d.To.Consumer, d.Undo.To.Type, d.Within, d.If != nil, d.Until != nil, d.readsEvents())
	return crc32.ChecksumIEEE(text) | 1
}

func (d *StepDefinition) readsEvents() bool {
	return slices.ContainsFunc(d.Events, func(e EventDefinition) bool { return e.Apply != nil || e.Refuses != nil })
}

// compareDigest reports whether def, and whether one of its added twins, has the step's digest.
func (t *transition) compareDigest(s *Step, def *StepDefinition) (matches, twinMatches bool) {
	hasDigest := func(i int) bool { return t.def.Steps[i].digest(t.Data) == s.Digest }
	return def.digest(t.Data) == s.Digest, slices.ContainsFunc(t.def.addedTwins(&t.Flow, def), hasDigest)
}

// mayRun reports whether def is the flow's own step, or does the same.
func (t *transition) mayRun(s *Step, def *StepDefinition) bool {
	if o := t.def.ownership(&t.Flow, s, def); o != ownIfDigestMatches {
		return o == own
	}
	matches, twinMatches := t.compareDigest(s, def)
	return matches && !(twinMatches && def.readsEvents()) // a digest cannot show what Apply and Check do
}

// setData changes the flow's data. The digest follows, unless the last step may be a twin.
func (t *transition) setData(data json.RawMessage) {
	follows := !bytes.Equal(data, t.Data) && t.knowsLastStep()
	t.Data = data
	if follows {
		t.noteDigest()
	}
}

func (t *transition) knowsLastStep() bool {
	s := t.lastStep()
	def := t.def.find(s)
	if def == nil || len(t.def.addedTwins(&t.Flow, def)) == 0 {
		return def != nil
	}
	matches, twinMatches := t.compareDigest(s, def)
	return matches && !twinMatches
}

func (t *transition) noteDigest() {
	s := t.lastStep()
	if def := t.def.find(s); !def.Named && s.Status != StepDone {
		s.Digest = def.digest(t.Data)
	}
}

func describeTwin(s *Step) string {
	return fmt.Sprintf("Named(%q) on the older of two steps of that type", s.Name)
}
