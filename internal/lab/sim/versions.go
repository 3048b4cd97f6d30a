package sim

import (
	"maps"
	"slices"
	"strings"
	"time"
)

// versions runs a changed version of the service beside the others, and then promotes it or rolls it back. Other
// features say what may change.
var versions = feature{
	name:  "versions",
	words: map[string]string{"change": "driver=sql"},
	ops: []op{
		{"canary {change}", 2, startCanary},
		{"promote", 1, func(w *world, _ line) bool { return w.endCanary(true) }},
		{"roll-back", 2, func(w *world, _ line) bool { return w.endCanary(false) }},
	},
	situations: []situation{{name: "deploying", lines: "canary {change}; ...; {promote|roll-back|roll-back}"}},
	next:       map[string]string{"burst": "canary", "retrying": "canary roll-back", "deploying": "burst retrying", "awaiting": "canary", "asking": "canary"},
	heal:       func(w *world) { w.endCanary(false) },
}

const canaryName = "handler4"

func startCanary(w *world, l line) bool {
	name, value, _ := strings.Cut(l[1], "=")
	if w.process(canaryName) != nil || w.settings[name] == value {
		return false
	}
	p := &process{name: canaryName, run: runService, changes: settings{name: value}}
	w.processes = append(w.processes, p)
	w.start(p)
	time.Sleep(time.Second)
	return true
}

func (w *world) endCanary(promote bool) bool {
	p := w.process(canaryName)
	if p == nil {
		return false
	}
	for name, value := range p.changes {
		if promote {
			w.deploy(name, value)
		}
	}
	w.stop(p)
	w.kill(p) // a trap may have killed it
	w.processes = slices.DeleteFunc(w.processes, func(other *process) bool { return other == p })
	if state := stateOf[lastingState](w); state.abandoned == p {
		state.abandoned = nil
	}
	return true
}

// settingsOf returns the settings with which a process starts. p may be nil.
func (w *world) settingsOf(p *process) settings {
	s := maps.Clone(w.settings)
	if p != nil {
		maps.Copy(s, p.changes)
	}
	return s
}

// runsOneVersion reports whether all processes have the same settings.
func (w *world) runsOneVersion() bool {
	return !slices.ContainsFunc(w.processes, func(p *process) bool { return !maps.Equal(w.settingsOf(p), w.settings) })
}

// hasRunOtherThan reports whether a version of the service with another value of a setting has been launched.
func (f *facts) hasRunOtherThan(name, value string) bool {
	return slices.ContainsFunc(f.launches, func(s serviceStart) bool { return s.settings[name] != value })
}

func (f *facts) hasRun(name, value string) bool {
	return slices.ContainsFunc(f.launches, func(s serviceStart) bool { return s.settings[name] == value })
}
