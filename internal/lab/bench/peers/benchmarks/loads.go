package main

import (
	"fmt"
	"slices"
	"strconv"
)

// A load is a kind of event for which jetmesh and River are compared.
type load struct {
	label                string
	payload, subscribers int
	rate                 int // events a second over a whole life; both libraries must keep up with it on two cores
}

var loads = []load{{"300 bytes", 300, 1, 200}, {"4 kB", 4000, 1, 200}, {"4 kB, three subscribers", 4000, 3, 100}}

// maxOldest is the age in seconds at which a row shows that purging has not kept up. The retention is a minute.
const maxOldest = 90

// purged returns a library's figures over a whole life.
func (r *report) purged(l load, library string) figures {
	f := r.of("purging", l.contender(library))
	if f.Oldest > maxOldest {
		r.lacks("purging", "run in which purging kept up for "+f.Name)
	}
	return f
}

// atRate labels a load over a whole life.
func (r *report) atRate(l load) string {
	return fmt.Sprintf("%s, %s a second", l.label, whole(r.purged(l, "river").Rate))
}

// contender returns life's name for a library, such as topic3:4000.
func (l load) contender(library string) string {
	if l.subscribers > 1 {
		library += strconv.Itoa(l.subscribers)
	}
	return fmt.Sprint(library, ":", l.payload)
}

func (r *report) purging() string {
	t := table{{"events", "way", "CPU time, µs", "Postgres's part", "latency, ms", "WAL, kB", "oldest row, s"}}
	for _, l := range loads {
		for _, library := range []string{"topic", "river"} {
			f := r.purged(l, library)
			t.add(r.atRate(l), labels[library], spread(f.each(cpuTime), whole), whole(f.PostgresCPU), f.latency(), tenths(f.WAL/1000), whole(f.Oldest))
		}
	}
	return fmt.Sprintf("%s.\n\n%s", r.purged(loads[0], "river").runs(), t)
}

func cpuTime(f figures) float64 { return f.CPU }

func (r *report) disk() string {
	t := table{{"event", labels["topic"], labels["once"], labels["river"], "files of NATS"}}
	for _, l := range loads {
		row := []string{l.label}
		for _, library := range compared {
			cell := ""
			if library != "once" || l.subscribers == 1 {
				cell = tenths(r.of("disk", l.contender(library)).Tables / 1000)
			}
			row = append(row, cell)
		}
		t.add(append(row, tenths(r.of("disk", l.contender("topic")).Streams/1000))...)
	}
	return t.String()
}

var (
	diskPayloads    = []int{100, 300, 1400, 4000, 16_000, 64_000}
	diskSubscribers = []int{1, 3, 5}
)

// diskContenders returns the contenders of the part disk. Their rates keep two cores from falling behind.
func diskContenders() (list []string) {
	add := func(l load, library string) {
		rate := 400 / l.subscribers
		if l.payload > 4000 {
			rate /= 4
		}
		list = append(list, fmt.Sprint(l.contender(library), "=", rate))
	}
	for _, payload := range diskPayloads {
		add(load{payload: payload, subscribers: 1}, "once")
		for _, subscribers := range diskSubscribers {
			add(load{payload: payload, subscribers: subscribers}, "topic")
		}
	}
	for _, l := range loads {
		add(l, "river")
	}
	return list
}

// sizes gives the disk of an event, and of 100 events a second under the default retentions.
func (r *report) sizes() string {
	const eventsADay, rowDays, inboxDays = 100 * 24 * 60 * 60, 7, 30
	t := table{{"payload, bytes", labels["once"], "`Publish`, one subscriber", "three subscribers", "five subscribers"}}
	for _, payload := range diskPayloads {
		row := []string{whole(float64(payload))}
		names := []string{load{payload: payload}.contender("once")}
		for _, subscribers := range diskSubscribers {
			names = append(names, load{payload: payload, subscribers: subscribers}.contender("topic"))
		}
		for _, name := range names {
			f := r.of("disk", name)
			total := eventsADay * (rowDays*(f.Tables-f.Inbox) + inboxDays*f.Inbox)
			row = append(row, fmt.Sprintf("%s kB, %s GB", tenths(f.Tables/1000), rough(total/1e9)))
		}
		t.add(row...)
	}
	return t.String()
}

func (r *report) summary() string {
	t := table{{"for each event", "jetmesh", "River", "jetmesh takes"}}
	add := func(label string, ours, theirs []float64) {
		t.add(label, tenths(median(ours)), tenths(median(theirs)), verdict(ours, theirs))
	}
	for _, l := range loads {
		ours, theirs := r.purged(l, "topic"), r.purged(l, "river")
		milliseconds := func(f figures) float64 { return f.CPU / 1000 }
		add("**"+r.atRate(l)+":** CPU time, ms", ours.each(milliseconds), theirs.each(milliseconds))
		latency := func(f figures) float64 { return f.P50 }
		add("median latency, ms", ours.each(latency), theirs.each(latency))
		kB := func(library string) []float64 { return []float64{r.of("disk", l.contender(library)).Tables / 1000} }
		add("disk in Postgres, kB", kB("topic"), kB("river"))
	}
	return t.String()
}

// verdict compares two figures. It claims a difference only if the ranges of their runs do not overlap.
func verdict(ours, theirs []float64) string {
	if len(ours) == 0 || len(theirs) == 0 {
		return ""
	}
	ratio := tenths(median(ours) / median(theirs))
	overlap := slices.Min(ours) <= slices.Max(theirs) && slices.Min(theirs) <= slices.Max(ours)
	if overlap || ratio == "1.0" {
		return "about the same"
	}
	return ratio + " times as much"
}
