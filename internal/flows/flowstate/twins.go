package flowstate

import (
	"encoding/json"
	"fmt"
	"hash/crc32"
	"slices"
	"time"
)

// A deploy may add a second step of one type, and name only one of these twins. If it names the older one, the new step
// has the name that open flows have stored. They must not run it.
//
// Such an insertion can give the same list of names as an append. So a flow keeps a digest of what each unnamed step
// will do, and goes on if the step of that name still does that.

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

// canCompare reports whether the step has a digest, and its added twins follow all of the flow's steps.
func (d *Definition) canCompare(f *Flow, s *Step, twins []int) bool {
	return s.Digest != 0 && !slices.ContainsFunc(f.Steps, func(other Step) bool { return d.position(other.Name) > slices.Min(twins) })
}

// mayRun reports whether def is the flow's own step, or does the same.
func (t *transition) mayRun(s *Step, def *StepDefinition) bool {
	twins := t.def.addedTwins(&t.Flow, def)
	if len(twins) == 0 {
		return true
	}
	hasDigest := func(i int) bool { return t.def.Steps[i].digest(t.Data) == s.Digest }
	if !t.def.canCompare(&t.Flow, s, twins) || !hasDigest(t.def.position(def.Name)) {
		return false
	}
	return !def.readsAnswer() || !slices.ContainsFunc(twins, hasDigest) // a digest cannot show what Apply and Check do
}

// definitionOf is [Definition.match], but does not take a step's twin for the step.
func (t *transition) definitionOf(s *Step) (def *StepDefinition, lacks string) {
	def, lacks = t.def.match(s)
	if lacks == "" && !t.mayRun(s, def) {
		return nil, describeTwin(s)
	}
	return def, lacks
}

// recognizedSteps returns the unfinished steps that have a digest and may run, with their definitions.
func (t *transition) recognizedSteps() map[*Step]*StepDefinition {
	found := map[*Step]*StepDefinition{}
	for i := range t.Steps {
		s := &t.Steps[i]
		if s.Digest == 0 || s.Status == StepDone {
			continue
		}
		if def, lacks := t.definitionOf(s); lacks == "" {
			found[s] = def
		}
	}
	return found
}

// noteDigests covers the steps from i on. A step's functions get only the data that the step will have, so it has no
// digest while an earlier Apply is still to run.
func (t *transition) noteDigests(i int) {
	for final := true; i < len(t.Steps); i++ {
		def := t.def.find(&t.Steps[i])
		if def == nil {
			return
		}
		readsData := def.If != nil || def.Until != nil || def.Request != nil
		if !def.Named && (final || !readsData) && len(t.def.addedTwins(&t.Flow, def)) == 0 {
			t.Steps[i].Digest = def.digest(t.Data)
		}
		final = final && !def.applies()
	}
}

// digest sums up what the step will send and wait for. It ignores errors, which the step reports when it runs.
func (d *StepDefinition) digest(data json.RawMessage) uint32 {
	needed := true
	var until time.Time
	var payload json.RawMessage
	if d.If != nil {
		needed, _ = d.If(data)
	}
	if needed && d.Until != nil {
		until, _ = d.Until(data)
	}
	if needed && d.Request != nil {
		payload, _ = d.Request(data)
	}
	text := fmt.Appendln(nil, needed, until.Unix(), d.Within, string(payload), d.To.Consumer, d.Undo.To.Type, d.UndoInLate, d.readsAnswer())
	return max(crc32.ChecksumIEEE(text), 1)
}

func (d *StepDefinition) readsAnswer() bool {
	return d.applies() || slices.ContainsFunc(d.Events, func(e EventDefinition) bool { return e.Refuses != nil })
}

func describeTwin(s *Step) string {
	return fmt.Sprintf("Named(%q) on the older of two steps of that type", s.Name)
}
