package main

import "fmt"

// A backlog is a part that drains committed events.
type backlog struct {
	part string
	event
}

var backlogs = []backlog{{"backlog", small}, {"backlog4k", large}}

var backlogParts = []string{"backlog", "backlog4k"}

// peers has the names that the program peers gives to the compared contenders.
var peers = map[string]string{"topic": "jetmesh_topic", "once": "jetmesh", "river": "river"}

func (r *report) backlogs() string {
	t := table{{"events", labels["topic"], labels["once"], labels["river"]}}
	for _, b := range backlogs {
		rates, cpu := []string{b.String() + ": events a second"}, []string{"CPU time, µs"}
		for _, name := range compared {
			var runs figures
			if name != "once" || b.subscribers == 1 {
				runs.Runs = r.backlog(b.part, peers[name])
			}
			rates = append(rates, spread(runs.each(func(f figures) float64 { return f.Rate }), rough))
			cpu = append(cpu, spread(runs.each(func(f figures) float64 { return f.CPU }), whole))
		}
		t.add(rates...)
		t.add(cpu...)
	}
	var deliveries float64
	if _, err := fmt.Sscan(r.flag("backlog", "-events"), &deliveries); err != nil {
		r.lacks("backlog", "number of events")
	}
	return fmt.Sprintf("%s, with %s deliveries.\n\n%s", mediansOf(len(r.backlog("backlog", "river"))), whole(deliveries), t)
}
