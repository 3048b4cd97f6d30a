package main

import (
	"fmt"
	"strconv"
	"strings"
)

// An event is a payload with its subscribers.
type event struct {
	payload, subscribers int
}

var small, large = event{300, 1}, event{4000, 3}

func (e event) String() string {
	text := fmt.Sprint(e.payload, " bytes")
	if e.payload >= 1000 {
		text = fmt.Sprintf("%g kB", float64(e.payload)/1000)
	}
	if e.subscribers > 1 {
		text += fmt.Sprintf(", %d subscribers", e.subscribers)
	}
	return text
}

// contender returns life's name for a way to send the event: river@2ms becomes river3:4000@2ms.
func (e event) contender(way string) string {
	library, setting, hasSetting := strings.Cut(way, "@")
	if e.subscribers > 1 {
		library += strconv.Itoa(e.subscribers)
	}
	name := fmt.Sprint(library, ":", e.payload)
	if hasSetting {
		name += "@" + setting
	}
	return name
}

// A load is a rate of events at which jetmesh and River are compared.
type load struct {
	part  string
	event event
	rate  int // events a second; all ways must keep up with it on two cores
	ways  []string
}

var loads = []load{
	{"quiet", small, 20, []string{"topic", "river@default", "river@10ms", "river@2ms", "floor"}},
	{"busy", small, 200, []string{"topic", "once", "batch", "river@default", "river@10ms", "river@2ms"}},
	{"large", large, 100, []string{"topic", "river@default", "river@2ms"}},
}

var loadParts = []string{"quiet", "busy", "large"}

func (l load) String() string { return fmt.Sprintf("%d a second, %s", l.rate, l.event) }

func (l load) contenders() (list []string) {
	for _, way := range l.ways {
		list = append(list, fmt.Sprint(l.event.contender(way), "=", l.rate))
	}
	return list
}

func (r *report) under(l load, way string) figures { return r.of(l.part, l.event.contender(way)) }

func (r *report) cost() string {
	var sections []string
	for _, l := range loads {
		t := table{{"way", "CPU time, ms", "Postgres's part", "latency, ms", "WAL, kB"}}
		for _, way := range l.ways {
			f := r.under(l, way)
			t.add(labels[way], f.cpuTime(), tenths(f.PostgresCPU/1000), f.latency(), tenths(f.WAL/1000))
		}
		sections = append(sections, fmt.Sprintf("**%s.** %s.\n\n%s", l, r.under(l, "topic").runs(), t))
	}
	return strings.Join(sections, "\n\n")
}

// summary is the README's excerpt: Publish beside River with its defaults.
func (r *report) summary() string {
	t := table{{"events", "CPU time, ms", "median latency, ms", "disk, kB"}}
	pair := func(ours, rivers float64) string { return tenths(ours) + " / " + tenths(rivers) }
	for _, l := range loads {
		ours, rivers := r.under(l, "topic"), r.under(l, "river@default")
		disk := r.stored(l.event.contender("topic")).kB() + " / " + r.stored(l.event.contender("river")).kB()
		t.add(l.String(), pair(ours.CPU/1000, rivers.CPU/1000), pair(ours.P50, rivers.P50), disk)
	}
	return fmt.Sprintf("Each cell has one event's cost: jetmesh / the job queue River, each with its defaults.\n\n%s", t)
}
