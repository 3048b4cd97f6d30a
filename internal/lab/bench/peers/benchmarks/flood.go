package main

import (
	"encoding/json"
	"fmt"
)

// floodCases are those of the page. `make flood` has more.
var floodCases = []string{"written", "published", "ordered", "hundred", "many", "webhooks", "hang-many", "hang-five", "hang-five-ordered-tx"}

// A floodRun is what the program flood prints for one order of delivery.
type floodRun struct {
	P99      float64 `json:"p99_s"`
	Overtime bool    `json:"overtime"`
	Rate     float64 `json:"flood_per_s"`
}

func (f floodRun) wait() string {
	if f.Overtime {
		return "over " + whole(f.P99)
	}
	return hundredths(f.P99)
}

func (r *report) flood() string {
	var cases []struct {
		Title              string
		Events             float64
		Fair, Plain, Alone floodRun
	}
	if err := json.Unmarshal(r.results["flood"].Output, &cases); err != nil || len(cases) == 0 {
		r.lacks("flood", "figures of a flood")
		return ""
	}
	t := table{{"flood", "in turn, s", "in plain order, s", "the flood's rate, over that in plain order"}}
	hanging := table{{"tenants whose calls hang", "quiet tenants' wait, s", "the flood's rate, over that without them"}}
	for _, c := range cases {
		if c.Alone.Rate > 0 {
			hanging.add(c.Title, c.Fair.wait(), hundredths(c.Fair.Rate/c.Alone.Rate))
		} else {
			t.add(c.Title, c.Fair.wait(), c.Plain.wait(), hundredths(c.Fair.Rate/c.Plain.Rate))
		}
	}
	text := fmt.Sprintf("One run of %s each, behind %s events.\n\n%s", spaced(r.flag("flood", "-length")), whole(cases[0].Events), t)
	if len(hanging) > 1 {
		text += fmt.Sprintf("\n\nBeside tenants whose calls hang, after two timeouts of 5 s:\n\n%s", hanging)
	}
	return text
}
