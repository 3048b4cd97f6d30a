package flow

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"time"

	"jetmesh/internal/engine/check"
	"jetmesh/internal/engine/defaults"
	"jetmesh/internal/flows/flowstate"
	"jetmesh/internal/message/bounds"
	"jetmesh/saga"
)

// A Definition describes a kind of flow, whose data has the type S and is stored as JSON. That loses unexported fields,
// the zone of a time apart from its offset, and the type of a number in an any.
type Definition[S any] struct {
	// Name is 1 to 59 of A-Z a-z 0-9 _ -, and unique in the mesh. The flows' consumer is "flow-" followed by the name.
	// Each flow stores the name, so after a rename keep the old definition running until its flows are purged.
	Name string
	// Steps run in order; at most 100. A flow keeps the steps with which it started.
	Steps []Step[S]

	// MaxAttempts is how many times a stalled flow tries to go on before it is dead. A flow stalls if a function of the
	// definition or its runner fails, or if the process does not know its step. The pauses double from 1 s to 5 min.
	// By default a flow tries for 23 h, and at least [DefaultMaxAttempts] times. After a [mesh.Permanent] error of Done,
	// Undone or Late, only those attempts count, which take about an hour.
	MaxAttempts int
	// Retention is how long a finished flow is kept; default 7 days. Its id cannot be reused until then. An awaited
	// event that comes later is dropped, and does not reach Late. A dead flow is never purged. A higher value also
	// applies to the flows that have finished.
	Retention time.Duration
	// BarrierRetention is how long the participants' barriers keep a request; default 28 days. A flow that must undo an
	// older request is dead, and Cancel refuses it. Allow for the deadlines that Until takes from the data. A participant
	// that passes [saga.Barrier] itself must not purge sooner.
	BarrierRetention time.Duration
	// AggregateType is the aggregate type of the requests; default Name.
	AggregateType string
	// Version is the version of S, and is stored with the data. Raise it when a field changes its name, type or meaning.
	// Code with a lower version, as after a rollback, leaves such a flow waiting for newer code.
	Version int
	// Upgrade makes an S from the data of an earlier Version; from is 0 for a flow that was stored without one. The
	// result is stored when the flow next moves on. Without Upgrade such a flow stalls. It may run more than once for
	// the same stored data, and must have no side effects. It does not change requests that were sent, or their undos.
	Upgrade func(from int, stored json.RawMessage) (S, error)
	// Convert is for a definition without a Version, and has to guess when to run; prefer Version and Upgrade.
	// It makes an S from stored data that does not decode, or in which a field may have been renamed: the data has a
	// non-empty field that S lacks, and lacks a field that S has. Without Convert such a flow stalls. Convert may clear a
	// field. But after later changes of S it gets data that is converted already, so the flow then stalls unless Convert
	// keeps the fields of data that has the shape of S. It may run more than once, and must have no side effects.
	Convert func(stored json.RawMessage) (S, error)
}

// DefaultMaxAttempts is the least number of attempts of a stalled flow whose [Definition] sets no MaxAttempts.
const DefaultMaxAttempts = 20

const (
	maxName     = bounds.MaxConsumer - len("flow-")
	maxSteps    = flowstate.MaxSteps
	maxDuration = 10 * 365 * 24 * time.Hour
)

// compile fills in the defaults, and reports all mistakes at once.
func (d Definition[S]) compile() (*flowstate.Definition, error) {
	def := &flowstate.Definition{
		Name: d.Name, AggregateType: cmp.Or(d.AggregateType, d.Name), MaxAttempts: cmp.Or(d.MaxAttempts, DefaultMaxAttempts),
		Retention: cmp.Or(d.Retention, saga.DefaultRetention), BarrierRetention: cmp.Or(d.BarrierRetention, 4*saga.DefaultRetention),
		DataVersion: d.Version, Upgrade: d.upgrade, Read: d.read, Blank: blankFields[S],
	}
	if d.MaxAttempts == 0 {
		def.RetryFor = defaults.RetryFor
	}
	errs := []error{checkDuration("Retention", def.Retention), checkDuration("BarrierRetention", def.BarrierRetention)}
	errs = append(errs, check.Retention("Retention", def.Retention), check.Retention("BarrierRetention", def.BarrierRetention))
	require := func(ok bool, format string, args ...any) {
		if !ok {
			errs = append(errs, fmt.Errorf(format, args...))
		}
	}
	require(bounds.ValidName(d.Name, maxName), "Name must be 1 to %d of A-Z a-z 0-9 _ -", maxName)
	require(len(d.AggregateType) <= 255 && !bounds.HasControl(d.AggregateType), "AggregateType must be a line of at most 255 bytes")
	require(len(d.Steps) >= 1 && len(d.Steps) <= maxSteps, "Steps must have 1 to %d steps, not %d", maxSteps, len(d.Steps))
	require(def.MaxAttempts >= 1, "MaxAttempts must be positive, not %d", d.MaxAttempts)
	require(d.Version >= 0, "Version must not be negative, but is %d", d.Version)
	require(d.Version != 0 || d.Upgrade == nil, "Upgrade needs a Version: set it to 1")
	require(d.Version == 0 || d.Convert == nil, "Convert does not run with a Version: move its work to Upgrade")
	names := map[string]bool{}
	var undoable string   // the first step with an undo
	var age time.Duration // the age of that step's request when the last deadline passes
	var noReturn bool
	for i, step := range d.Steps {
		if step == nil {
			require(false, "step %d is nil", i+1)
			continue
		}
		s, err := step.define(nil)
		if s.Kind == "" {
			s.Within = cmp.Or(s.Within, DefaultWithin)
			err = errors.Join(err, checkDuration("Within", s.Within))
			require(!lacksUnit(s.Within), "step %d: Within is only %s: multiply it by a unit, such as time.Minute", i+1, s.Within)
		}
		require(err == nil, "step %d: %w", i+1, err)
		require(s.Name != "" && len(s.Name) <= 128 && !bounds.HasControl(s.Name), "step %d: its name must be a line of 1 to 128 bytes", i+1)
		secondNoReturn := noReturn && s.Kind == flowstate.KindNoReturn
		require(!secondNoReturn, "step %d: a flow has one NoReturn: keep only the first", i+1)
		require(!names[s.Name] || secondNoReturn, "step %d: another step is called %s: name both with Named, and let a deployed step keep that name", i+1, s.Name)
		require(s.Request == nil || s.Within < def.BarrierRetention, "step %d: Within must be shorter than BarrierRetention, %s", i+1, def.BarrierRetention)
		noReturn = noReturn || s.Kind == flowstate.KindNoReturn
		if undoable == "" && s.Undo.To.Type != "" && !noReturn {
			undoable = s.Name
		}
		if undoable != "" && err == nil && !noReturn {
			age = min(age+s.Within, maxDuration)
		}
		require(d.Version > 0 || len(s.Replaced) == 0, "step %d: Replaces needs a Version, so that older code leaves the new replies alone", i+1)
		if d.Version > 0 && s.Apply != nil {
			s.Requests = requestTypes(&s)
		}
		names[s.Name] = true
		def.Steps = append(def.Steps, s)
	}
	require(undoable == "" || age < def.BarrierRetention, "step %s may have to be undone after %s, but BarrierRetention is %s: "+
		"shorten the deadlines, or raise it", undoable, age, def.BarrierRetention)
	if err := errors.Join(errs...); err != nil {
		return nil, fmt.Errorf("flow: definition %.80q: %w", d.Name, err)
	}
	noteTwins(def.Steps)
	return def, nil
}

func requestTypes(s *flowstate.StepDefinition) []string {
	types := []string{s.To.Type}
	for _, old := range s.Replaced {
		types = append(types, old.To.Type)
	}
	return types
}

// noteTwins sets the Twins of the steps that have their default name.
func noteTwins(steps []flowstate.StepDefinition) {
	for i := range steps {
		s := &steps[i]
		for j := range steps {
			if other := &steps[j]; !s.Named && other.Named && defaultName(other) == s.Name {
				s.Twins = append(s.Twins, other.Name)
			}
		}
	}
}

func defaultName(s *flowstate.StepDefinition) string {
	if len(s.Events) > 0 {
		return s.Events[0].Type
	}
	return cmp.Or(s.To.Type, s.Kind)
}

func checkDuration(field string, d time.Duration) error {
	if d <= 0 || d > maxDuration {
		return fmt.Errorf("%s must be positive and at most 10 years, not %s", field, d)
	}
	return nil
}

func checkAddress(what string, a flowstate.Address) error {
	if err := errors.Join(check.Consumer(a.Consumer), check.Type("eventType", a.Type)); err != nil {
		return fmt.Errorf("%s: %w", what, err)
	}
	if strings.HasPrefix(a.Type, "flow.") {
		return fmt.Errorf("%s: types that begin with \"flow.\" are reserved: rename %s", what, a.Type)
	}
	return nil
}
