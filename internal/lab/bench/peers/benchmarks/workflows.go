package main

import "fmt"

// A workflow is a way to run three steps.
type workflow struct {
	name, label string
	busyRate    int // a little below its highest rate on two cores
}

var workflows = []workflow{{"saga", "Durable saga", 250}, {"flow", "Flow", 80}, {"dbos", "DBOS workflow", 300}}

const workflowRate = 10

var workflowParts = []string{"steps", "stepsrate", "stepsdisk"}

func (r *report) workflows() string {
	t := table{{"three steps", "CPU time, ms", "latency, ms", "highest rate, a second", "disk, kB"}}
	for _, w := range workflows {
		f := r.of("steps", w.name)
		t.add(w.label, f.cpuTime(), f.latency(), whole(r.highest("stepsrate", w.name).Rate), r.of("stepsdisk", w.name).kB())
	}
	f := r.of("steps", "saga")
	return fmt.Sprintf("%s, at %s workflows a second. The highest rate is the result of one search: its 99th percentile over %g s is under %s. Disk is measured over %s workflows.\n\n%s",
		f.runs(), whole(f.Rate), r.highest("stepsrate", "saga").Seconds, spaced(r.flag("stepsrate", "-p99")), whole(r.of("stepsdisk", "saga").Events), t)
}

func (r *report) flowCost() string {
	const steps = 3
	return fmt.Sprintf("A flow of three steps takes %s times the CPU time of a durable saga. It takes %s kB of disk for each step, where the saga takes %s kB.",
		tenths(r.of("steps", "flow").CPU/r.of("steps", "saga").CPU),
		tenths(r.of("stepsdisk", "flow").Tables/steps/1000), tenths(r.of("stepsdisk", "saga").Tables/steps/1000))
}
