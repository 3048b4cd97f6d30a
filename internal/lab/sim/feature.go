package sim

import (
	"context"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"jetmesh/mesh"
)

// A feature is a part of the product, or a kind of fault, with its operations and rules. Only name is required.
type feature struct {
	name  string
	fault bool
	needs []string // features that are drawn with it
	// often lets a quarter of the histories draw it first. Chance alone would draw it too rarely.
	often bool
	// usual lets five of six histories have it, on top of their other features.
	usual bool
	// excludes lists the features that no history has together with it, because the rules would not be exact.
	excludes []string

	// settings lists the values of each setting, the default first. Repeat a value to draw it more often.
	settings map[string]string
	// words adds to the lists that the placeholders of all features draw from. That is how an operator's action comes to
	// aim at things that its author did not know.
	// words["steps-refill"] lists the requests that a verb or situation sets off, as role:kind. Faults aim at those.
	words map[string]string
	ops   []op

	situations []situation
	// next lists, for a situation or a verb of any feature, this feature's verbs and situations that may well follow it.
	next map[string]string
	// states are what the line "until" can wait for.
	states map[string]func(w *world, mark string) bool

	// The rest is called only if the history has one of the feature's lines.

	start         func(*world)                                                      // before any process runs
	booted        func(*world)                                                      // before the first line
	subscriptions func(*world, *instance) []mesh.Subscription                       // of each handler process
	workers       func(*world, *instance, *mesh.Mesh) []func(context.Context) error // likewise
	afterLine     func(*world, line)                                                // after each line
	heal          func(*world)                                                      // after the last line: ends faults, and finishes what was begun
	repair        func(*world)                                                      // what the runbook tells an operator; called until the rules hold
	safety        func(*world, *facts)                                              // rules that hold at all times
	atRest        func(*world, *facts)                                              // rules that hold once the mesh has come to rest
	finish        func(*world)                                                      // rules that change the world to check it
}

// An op is a kind of line.
type op struct {
	// form is the line with placeholders: {a|b|} is one of its alternatives, {name} one of a list of words, {new} a new
	// mark, {mark} an earlier one and {last} the latest. An argument without a value is left out.
	form   string
	weight int
	// run reports whether the line had an effect.
	run func(*world, line) bool
}

// A situation is a few lines that lead to a state. The lines that follow aim at its first mark, and at that mark's
// consumer, aggregate and outbox.
type situation struct {
	name  string
	needs string // another feature, without which it is not drawn
	// lines are forms with semicolons between them. {emit} writes or publishes an event. Lines after "..." end the situation.
	lines string
}

func (o op) verb() string { return strings.Fields(o.form)[0] }

// features is filled by init, because features refer to it.
var features []*feature

func init() {
	features = []*feature{
		&basics, &defaultSettings, &transactions, &keys, &failures, &scheduling, &ordering, &batches, &limits, &taps, &pauses, &topics, &rebuilds, &resets,
		&outboxes, &recurrence, &debouncing, &waits, &retention, &decisions, &refills, &moves, &erasure, &webhooks, &flows, &commands, &sagas, &contracts,
		&fairness, &outages, &headers, &laggards, &versions, &restores, &clashes, &exhaustions, &sharedPayloads, &adoption, &nights, &bindings, &ownerHooks,
		&deploys, &kills, &losses, &freezes, &natsRestarts, &natsWipes, &fullStreams, &postgresRestarts, &refusals, &clocks, &lasting, &consumerLimits,
	}
}

func featureOf(l line) *feature {
	for _, f := range features {
		if l.verb() == "set" && len(l) == 2 {
			if name, _, _ := strings.Cut(l[1], "="); f.settings[name] != "" {
				return f
			}
		} else if f.op(l.verb()) != nil {
			return f
		}
	}
	return nil
}

func (f *feature) op(verb string) *op {
	if i := slices.IndexFunc(f.ops, func(o op) bool { return o.verb() == verb }); i >= 0 {
		return &f.ops[i]
	}
	return nil
}

// used lists the features that have a line in the history, or that those need.
func (h History) used() []*feature {
	names := []string{basics.name}
	for _, l := range h {
		names = append(names, featureOf(l).name)
	}
	return withNeeds(names)
}

func withNeeds(names []string) []*feature {
	for _, f := range slices.Backward(features) { // a feature needs only earlier ones
		if slices.Contains(names, f.name) {
			names = append(names, f.needs...)
		}
	}
	return slices.DeleteFunc(slices.Clone(features), func(f *feature) bool { return !slices.Contains(names, f.name) })
}

// conflict returns an error if one of the features excludes another.
func conflict(list []*feature) error {
	for _, a := range list {
		for _, b := range list {
			if slices.Contains(a.excludes, b.name) {
				return fmt.Errorf("the feature %s excludes %s", a.name, b.name)
			}
		}
	}
	return nil
}

// stateOf returns the world's value of type T, in which a feature keeps what it knows.
func stateOf[T any](w *world) *T {
	state, _ := w.states.LoadOrStore(reflect.TypeFor[T](), new(T))
	return state.(*T)
}

// must is for failures of the simulator itself.
func must[T any](v T, err error) T {
	check(err)
	return v
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}
