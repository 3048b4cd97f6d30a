package main

import (
	"fmt"
	"slices"
	"time"
)

// A sample is an event whose disk is measured when it is sent in one way.
type sample struct {
	event event
	way   string
	lz4   bool
}

func (s sample) contender() string {
	if s.lz4 {
		return s.event.contender(s.way) + "+lz4"
	}
	return s.event.contender(s.way)
}

// rate keeps two cores from falling behind.
func (s sample) rate() int {
	if s.event == large { // River must keep up too
		return 100
	}
	rate := 500
	if s.event.subscribers > 1 {
		rate /= 2
	}
	if s.event.payload > 4000 {
		rate = rate * 2 / 3
	}
	return rate
}

// diskSamples are those of the part disk, which compares jetmesh with River.
var diskSamples = []sample{{small, "topic", false}, {small, "river", false}, {large, "topic", false}, {large, "river", false}}

var (
	sizePayloads = []int{300, 1400, 4000, 16_000}
	lz4Payloads  = []int{4000, 16_000} // Postgres compresses only rows of over 2 kB
	sizeColumns  = []string{"`Write`", "`Publish`, one subscriber", "three subscribers"}
)

// sizeRow returns a sample for each of sizeColumns.
func sizeRow(payload int) []sample {
	return []sample{{event{payload, 1}, "once", false}, {event{payload, 1}, "topic", false}, {event{payload, 3}, "topic", false}}
}

// sizeSamples are those of the part sizes. It leaves out those of the part disk, so that nothing is measured twice.
func sizeSamples() (list []sample) {
	for _, payload := range sizePayloads {
		for _, s := range sizeRow(payload) {
			if !slices.Contains(diskSamples, s) {
				list = append(list, s)
			}
			if s.way == "topic" && s.event.subscribers == 1 && slices.Contains(lz4Payloads, payload) {
				list = append(list, sample{s.event, s.way, true}) // directly after its yardstick
			}
		}
	}
	return list
}

// stored returns a contender's figures from the part that measures its disk.
func (r *report) stored(name string) figures {
	if slices.ContainsFunc(diskSamples, func(s sample) bool { return s.contender() == name }) {
		return r.of("disk", name)
	}
	return r.of("sizes", name)
}

func (f figures) kB() string { return tenths(f.Tables / 1000) }

func (r *report) disk() string {
	t := table{{"event", labels["topic"], labels["river"], "files of NATS"}}
	for _, e := range []event{small, large} {
		ours := r.stored(e.contender("topic"))
		t.add(e.String(), ours.kB(), r.stored(e.contender("river")).kB(), tenths(ours.Streams/1000))
	}
	return fmt.Sprintf("In kB, over %s events each.\n\n%s", whole(r.stored(small.contender("topic")).Events), t)
}

const day = 24 * time.Hour

// A profile is an installation whose disk is computed from that of one event.
type profile struct {
	rate                      float64 // events a second
	retention, inboxRetention time.Duration
}

func (p profile) gigabytes(f figures) float64 {
	rows := (f.Tables - f.Inbox) * p.retention.Seconds()
	inbox := f.Inbox * p.inboxRetention.Seconds()
	return p.rate * (rows + inbox) / 1e9
}

func (r *report) sizes() string {
	busy := profile{100, 7 * day, 30 * day}
	t := table{append([]string{"payload, bytes"}, sizeColumns...)}
	for _, payload := range sizePayloads {
		row := []string{whole(float64(payload))}
		for _, s := range sizeRow(payload) {
			f := r.stored(s.contender())
			row = append(row, fmt.Sprintf("%s kB, %s GB", f.kB(), rough(busy.gigabytes(f))))
		}
		t.add(row...)
	}
	return fmt.Sprintf("%s\n\nEach size is the average of at least %s events.", t, whole(r.stored(small.contender("topic")).Events))
}

func (r *report) smallInstallation() string {
	t := table{append([]string{"10 events of 300 bytes a second"}, sizeColumns...)}
	add := func(label string, gigabytes func(figures) float64) {
		row := []string{label}
		for _, s := range sizeRow(small.payload) {
			row = append(row, tenths(gigabytes(r.stored(s.contender())))+" GB")
		}
		t.add(row...)
	}
	add("default retentions", profile{10, 7 * day, 30 * day}.gigabytes)
	add("2 days, and 3 days for the `inbox`", profile{10, 2 * day, 3 * day}.gigabytes)
	return t.String()
}

func (r *report) lz4() string {
	t := table{{"`Publish`, one subscriber", "disk with pglz, kB", "with lz4", "Postgres's CPU time with pglz, ms", "with lz4"}}
	for _, payload := range lz4Payloads {
		e := event{payload, 1}
		pglz := r.stored(sample{e, "topic", false}.contender())
		lz4 := r.stored(sample{e, "topic", true}.contender())
		t.add(e.String(), pglz.kB(), lz4.kB(), tenths(pglz.PostgresCPU/1000), tenths(lz4.PostgresCPU/1000))
	}
	return t.String()
}
