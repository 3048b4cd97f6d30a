package main

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"time"

	"jetmesh/internal/lab/bench/peers/orders"
)

// A kind is a way to carry an event to the effects of its subscribers.
type kind struct {
	library     string // floor, river or jetmesh
	subscribers int
	build       func(context.Context, *servers, settings) (contender, error)
}

var kinds = map[string]kind{
	"floor":  {"floor", 1, newFloor},
	"floor3": {"floor", 3, newFloor},
	"river":  {"river", 1, newRiver},
	"river3": {"river", 3, newRiver},
	"once":   {"jetmesh", 1, newOnce},
	"batch":  {"jetmesh", 1, newOnceBatch},
	"topic":  {"jetmesh", 1, newTopic},
	"topic3": {"jetmesh", 3, newTopic},
	"topic5": {"jetmesh", 5, newTopic},
}

// An entry is a contender as a flag names it, such as topic:4000@40ms=200.
type entry struct {
	kind
	name    string        // with the payload and the wait, without the rate
	payload int           // bytes
	wait    time.Duration // replaces -gather or -river-cooldown, unless it is 0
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
	base, wait, hasWait := strings.Cut(name, "@")
	base, size, hasSize := strings.Cut(base, ":")
	e := entry{kind: kinds[base], name: name, payload: usualPayload, rate: rate}
	if e.build == nil {
		return e, fmt.Errorf("the name must be floor, floor3, river, river3, once, batch, topic, topic3 or topic5, not %q", base)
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
	if !hasWait {
		return e, nil
	}
	if e.library == "floor" || e.library == "river" && wait == "off" {
		return e, fmt.Errorf("%s has no setting %q", base, wait)
	}
	e.wait, err = parseWait(wait)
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

// yardsticks returns the floor and the River that do the entry's work at its rate.
func (e entry) yardsticks() (floor, river entry) {
	like := func(library string) entry {
		other := entry{kind: kinds[library], name: library, payload: e.payload, rate: e.rate}
		other.subscribers = e.subscribers
		if e.subscribers > 1 {
			other.name += strconv.Itoa(e.subscribers)
		}
		if e.payload != usualPayload {
			other.name += ":" + strconv.Itoa(e.payload)
		}
		return other
	}
	return like("floor"), like("river")
}

func (e entry) equal(other entry) bool { return e.name == other.name && e.rate == other.rate }
