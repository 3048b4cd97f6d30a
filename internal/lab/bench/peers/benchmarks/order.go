package main

import (
	"encoding/json"
	"fmt"
)

func (r *report) order() string {
	var figures map[string][]float64
	err := json.Unmarshal(r.results["order"].Output, &figures)
	of := func(name string) []float64 {
		if err != nil || len(figures[name]) == 0 {
			r.lacks("order", "figure "+name)
		}
		return figures[name]
	}
	t := table{{"case", "figure", "compared with"}}
	pair := func(title, name, other, otherTitle string) {
		t.add(title, spread(of(name), rough), spread(of(other), rough)+" "+otherTitle)
	}
	pair("One aggregate, empty handler: events a second", "hot_per_s", "hot_beside_per_s", "beside 400 other events a second")
	pair("One aggregate, transactional handler: events a second", "hot_tx_per_s", "hot_tx_beside_per_s", "beside 400 other events a second")
	pair("An event without followers: CPU time, µs", "single_cpu_us", "unordered_cpu_us", "without order")
	pair("Three processes with slow handlers: events a second", "three_processes_per_s", "one_process_per_s", "with one process")
	pair("Other aggregates beside held events: events a second", "others_after_per_s", "others_before_per_s", "before")
	return fmt.Sprintf("%s, with backlogs of up to %s events. Held events had one run.\n\n%s\n\n"+
		"%s events were held behind 1,000 exhausted ones, and changed the live heap by %s MB. A replay freed its aggregate after %s s.",
		mediansOf(len(of("hot_per_s"))), whole(median(of("backlog_events"))), t, whole(median(of("held_events"))), tenths(median(of("held_mb"))), hundredths(median(of("replay_s"))))
}
