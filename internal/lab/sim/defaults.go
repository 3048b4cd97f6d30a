package sim

import (
	"cmp"
	"slices"
	"time"

	"jetmesh/mesh"
)

// defaultSettings gives the service the setup of the guide: a small pool, mostly a Tenant, and no setting that has a
// default. With defaults=no, the service sets its own MaxAttempts, Timeout and Concurrency, and has no Tenant.
var defaultSettings = feature{
	name: "defaults", usual: true,
	settings: map[string]string{"defaults": "no yes yes yes yes yes yes yes yes yes", "shared-pool": "4 4 4 2 6", "tenanted": "yes yes no"},
	words:    map[string]string{"tenant": "_ a a b"},
	safety: func(w *world, f *facts) {
		if slices.ContainsFunc(f.runs, func(r run) bool { return r.settings.keepsDefaults() }) {
			w.acted("defaults")
		}
	},
}

// adoption removes the service's own settings, or brings them back, in all processes or in one.
var adoption = feature{
	name: "adoption", often: true, needs: []string{"defaults"},
	words: map[string]string{"change": "defaults=yes defaults=no"},
	ops:   []op{{"adopt {||handler1|handler2} defaults={yes|no}", 2, adopt}},
	situations: []situation{
		{name: "half-adopted", lines: "set handlers=2; adopt handler1 defaults=yes; adopt handler2 defaults=no; {emit}; {emit}; {emit} agg=3"},
	},
	next: map[string]string{"burst": "adopt", "retrying": "adopt", "running": "adopt", "asking": "adopt", "half-adopted": "retrying running"},
}

// nights lets the clock jump to just before or after the end of the defaults' RetryFor.
var nights = feature{
	name: "nights", needs: []string{"failures", "defaults"},
	excludes:   []string{"recurrence"}, // a schedule would have thousands of occurrences
	ops:        []op{{"night {22h50m|23h10m|23h10m}", 1, passNight}},
	situations: []situation{{name: "overnight", lines: "{emit} script=fail; {emit}; until {mark} failed; wait {1s|40s}; night {22h50m|23h10m|23h10m}"}},
	next:       map[string]string{"retrying": "night", "overtime": "night"},
}

// The values that docs/reference/defaults.md states.
const (
	defaultAttempts    = 10
	defaultConcurrency = 16
	defaultTimeout     = 30 * time.Second
	defaultRetryFor    = 23 * time.Hour
)

func (s settings) keepsDefaults() bool { return s["defaults"] == "yes" }

func (s settings) defaults() mesh.Defaults {
	if !s.keepsDefaults() || s["tenanted"] == "no" {
		return mesh.Defaults{}
	}
	return mesh.Defaults{Tenant: "tenant"}
}

// unlessDefaults returns the value that a service sets, which is zero if the defaults decide.
func unlessDefaults[T any](s settings, own T) (value T) {
	if s.keepsDefaults() {
		return value
	}
	return own
}

// timeout returns the Timeout that applies to the handlers.
func (s settings) timeout() time.Duration {
	return cmp.Or(unlessDefaults(s, handlerTimeout), defaultTimeout)
}

// attempts returns the MaxAttempts that applies to the handlers.
func (s settings) attempts() int { return cmp.Or(unlessDefaults(s, maxAttempts), defaultAttempts) }

// concurrency returns the most calls that a reader has in one process.
func (s settings) concurrency(r *reader) int {
	switch {
	case !s.keepsDefaults():
		return ownConcurrency
	case r.once:
		return s.poolSize() * 3 / 4
	}
	return defaultConcurrency
}

func (s settings) poolSize() int {
	return number(cmp.Or(unlessDefaults(s, s["pool"]), s["shared-pool"]))
}

// mayHaveTenant reports whether any process has a Defaults.Tenant at any time.
func (w *world) mayHaveTenant() bool {
	return w.history.has("defaults=yes") && w.settings["tenanted"] == "yes"
}

func adopt(w *world, l line) bool {
	value := l.arg("defaults")
	stateOf[fairState](w).deployed = time.Now()
	if l.target() == "" {
		return w.deploy("defaults", value)
	}
	p := w.process(l.target())
	if p == nil || w.settingsOf(p)["defaults"] == value {
		return false
	}
	p.changes["defaults"] = value
	return w.stop(p) && w.start(p)
}

// passNight stops all processes for hours, because their polls would take a real second for each fake minute. A second
// night would outlast the pauses.
func passNight(w *world, l line) bool {
	if time.Since(w.began) > time.Hour {
		return false
	}
	running := w.instances("")
	for _, i := range slices.Backward(running) {
		w.stop(w.process(i.name))
	}
	time.Sleep(duration(l.target()))
	for _, i := range running {
		w.start(w.process(i.name))
	}
	time.Sleep(startup)
	return true
}

// mayLackConnection reports whether a hanging call may have kept others from a shared pool between two times.
func (w *world) mayLackConnection(from, to time.Time) bool {
	return slices.ContainsFunc(w.poolHoldups(w.observe()), func(s span) bool { return s.to.Sub(s.from) > patience && s.overlaps(from, to) })
}

// poolHoldups lists the spans in which a call has held a connection of a shared pool. No call is interrupted, so the
// other transactional handlers may wait.
func (w *world) poolHoldups(f *facts) (list []span) {
	for _, run := range f.runs {
		if r := w.reader(run.reader); r != nil && r.once && run.settings.keepsDefaults() {
			list = append(list, span{from: run.began, to: run.latestEnd()})
		}
	}
	return list
}
