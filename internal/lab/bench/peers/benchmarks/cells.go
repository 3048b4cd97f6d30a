package main

import "fmt"

var labels = map[string]string{
	"floor": "No library", "topic": "`Publish`", "once": "`Write`", "batch": "`Write`, `HandleBatch`",
	"river": "River", "river@default": "River, defaults", "river@10ms": "River, cooldown 10 ms", "river@2ms": "River, cooldown 2 ms",
}

// compared lists the columns of the highest rates and of the backlogs.
var compared = []string{"topic", "once", "river"}

func (f figures) runs() string { return fmt.Sprintf("%s of %g s", mediansOf(len(f.Runs)), f.Seconds) }

func (f figures) latency() string { return tenths(f.P50) + " / " + tenths(f.P99) }

// each returns one figure of each run.
func (f figures) each(figure func(figures) float64) (values []float64) {
	for _, run := range f.Runs {
		values = append(values, figure(run))
	}
	return values
}

// cpuTime returns the median and the range, in ms.
func (f figures) cpuTime() string {
	return spread(f.each(func(f figures) float64 { return f.CPU / 1000 }), tenths)
}
