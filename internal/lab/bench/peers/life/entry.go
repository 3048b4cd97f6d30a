package main

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"jetmesh/internal/lab/bench/peers/orders"
)

// A kind is a way to carry an order to its effects.
type kind struct {
	library     string // floor, river, jetmesh (with a relay), saga or dbos
	subscribers int    // or steps
	workflow    bool   // it is timed until its end, which follows its last effect
	build       func(context.Context, *servers, settings) (contender, error)
}

var kinds = map[string]kind{
	"floor":  {"floor", 1, false, newFloor},
	"floor3": {"floor", 3, false, newFloor},
	"river":  {"river", 1, false, newRiver},
	"river3": {"river", 3, false, newRiver},
	"once":   {"jetmesh", 1, false, newOnce},
	"batch":  {"jetmesh", 1, false, newOnceBatch},
	"topic":  {"jetmesh", 1, false, newTopic},
	"topic3": {"jetmesh", 3, false, newTopic},
	"saga":   {"saga", steps, true, newSaga},
	"flow":   {"jetmesh", steps, true, newFlow},
	"dbos":   {"dbos", steps, true, newDBOS},
}

// An entry is a contender as a flag names it, such as topic:4000@40ms+lz4=200.
type entry struct {
	kind
	name    string        // without the rate
	payload int           // bytes
	wait    time.Duration // replaces -gather or -river-cooldown, unless it is 0
	untuned bool          // River has its defaults
	perCopy bool          // each subscriber's copy keeps its payload
	keys    bool          // each event has an idempotency key
	lz4     bool
	rate    int
}

const usualPayload = 300

// parseEntries reads a list of contenders. Those without a rate get the given one.
func parseEntries(flag, list string, rate int) ([]entry, error) {
	var entries []entry
	for item := range strings.SplitSeq(list, ",") {
		e, err := parseEntry(item, rate)
		if err != nil {
			return nil, fmt.Errorf("-%s: %q: %w", flag, item, err)
		}
		entries = append(entries, e)
	}
	return entries, nil
}

func parseEntry(item string, rate int) (_ entry, err error) {
	name, number, hasRate := strings.Cut(item, "=")
	base, lz4 := strings.CutSuffix(name, "+lz4")
	base, keys := strings.CutSuffix(base, "+keys")
	base, perCopy := strings.CutSuffix(base, "+per-copy")
	base, wait, hasWait := strings.Cut(base, "@")
	base, size, hasSize := strings.Cut(base, ":")
	e := entry{kind: kinds[base], name: name, payload: usualPayload, perCopy: perCopy, keys: keys, lz4: lz4, rate: rate}
	if e.build == nil {
		return e, fmt.Errorf("the name must be one of %v, not %q", slices.Sorted(maps.Keys(kinds)), base)
	}
	if (keys || perCopy) && !strings.HasPrefix(base, "topic") {
		return e, fmt.Errorf("only a topic takes +per-copy and +keys, not %s", base)
	}
	if hasSize {
		e.payload, err = strconv.Atoi(size)
		if err != nil || e.payload < orders.MinSize || e.payload > orders.MaxSize {
			return e, fmt.Errorf("the payload must have between %d and %d bytes", orders.MinSize, orders.MaxSize)
		}
	}
	if hasRate {
		e.rate, err = strconv.Atoi(number)
		if err != nil || e.rate < 1 || e.rate > maxRate {
			return e, fmt.Errorf("the rate must be between 1 and %d", maxRate)
		}
	}
	switch {
	case !hasWait:
	case e.library == "river" && wait == "default":
		e.untuned = true
	case e.library == "jetmesh", e.library == "river" && wait != "off":
		e.wait, err = parseWait(wait)
	default:
		err = fmt.Errorf("%s has no setting %q", base, wait)
	}
	return e, err
}

// parseWait returns a negative duration for "off", as the relay expects.
func parseWait(text string) (time.Duration, error) {
	if text == "off" {
		return -1, nil
	}
	wait, err := time.ParseDuration(text)
	if err != nil || wait < time.Millisecond || wait > 100*time.Millisecond {
		return 0, fmt.Errorf("the wait must be off, or between 1ms and 100ms, not %q", text)
	}
	return wait, nil
}

// apply returns the settings with which the entry runs.
func (e entry) apply(s settings) settings {
	s.subscribers = e.subscribers
	s.perCopy = e.perCopy
	s.keys = e.keys
	if e.wait != 0 {
		s.gather = e.wait
		s.river.cooldown = e.wait
	}
	if e.untuned {
		s.river = riverDefaults
	}
	return s
}

// floor returns the entry that does the same work at the same rate, without a library.
func (e entry) floor() entry {
	name := "floor"
	if e.subscribers > 1 {
		name += strconv.Itoa(e.subscribers)
	}
	return entry{kind: kinds[name], name: name, payload: usualPayload, rate: e.rate} // it stores no payload
}

func (e entry) equal(other entry) bool { return e.name == other.name && e.rate == other.rate }
