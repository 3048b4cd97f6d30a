package main

import (
	"context"
	"fmt"
	"reflect"
	"slices"
	"strings"
)

// compareCost runs all contenders at one rate, several times in turn, and returns each one's medians.
func compareCost(ctx context.Context, s settings) ([]result, error) {
	names := []string{"floor", "river"}
	for name := range strings.SplitSeq(s.only, ",") {
		if contenders[name] == nil {
			return nil, fmt.Errorf("-only must list once, topic or batch, not %q", name)
		}
		if !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	s.trial = 0
	s.hold = s.length
	s.attempts = 1
	runs := make([][]result, len(names))
	for run := range s.runs {
		for i, name := range names {
			r, err := measureLife(ctx, s, entry{name, s.rate})
			if err != nil {
				return nil, fmt.Errorf("%s: %w", name, err)
			}
			runs[i] = append(runs[i], r)
		}
		floor, river := runs[0][run].CPU, runs[1][run].CPU
		for _, of := range runs[1:] {
			of[run].Share = float64(of[run].CPU-floor) / float64(river-floor)
		}
	}
	results := make([]result, len(names))
	for i := range results {
		results[i] = medians(runs[i])
	}
	return results, nil
}

// medians returns the median of each figure. The rate has held if it held in every run.
func medians(runs []result) result {
	m := runs[0]
	m.Held = !slices.ContainsFunc(runs, func(r result) bool { return !r.Held })
	for _, r := range runs {
		m.Shares = append(m.Shares, r.Share)
	}
	figures := reflect.ValueOf(&m).Elem()
	for i := range figures.NumField() {
		figure, float := figures.Field(i), reflect.TypeFor[float64]()
		if !figure.CanConvert(float) {
			continue
		}
		var values []float64
		for _, r := range runs {
			values = append(values, reflect.ValueOf(r).Field(i).Convert(float).Float())
		}
		slices.Sort(values)
		median := (values[(len(values)-1)/2] + values[len(values)/2]) / 2
		figure.Set(reflect.ValueOf(median).Convert(figure.Type()))
	}
	return m
}
