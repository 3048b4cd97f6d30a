package main

import (
	"context"
	"fmt"
	"os"
	"reflect"
	"slices"
)

// compareCost runs the contenders with their floors, and returns each one's medians.
func compareCost(ctx context.Context, s settings) ([]result, error) {
	chosen, err := parseEntries("only", s.only, s.rate)
	if err != nil {
		return nil, err
	}
	var entries []entry
	for _, e := range chosen {
		for _, needed := range []entry{e.floor(), e} {
			if !slices.ContainsFunc(entries, needed.equal) {
				entries = append(entries, needed)
			}
		}
	}
	runs, err := alternate(ctx, s, entries)
	if err != nil {
		return nil, err
	}
	for i, e := range entries {
		floors := runs[slices.IndexFunc(entries, e.floor().equal)]
		for run := range s.runs {
			runs[i][run].LibraryCPU = runs[i][run].CPU - floors[run].CPU
		}
	}
	return allMedians(runs), nil
}

// compareLatency runs the contenders without floors, and returns each one's medians.
func compareLatency(ctx context.Context, s settings) ([]result, error) {
	entries, err := parseEntries("latency", s.latency, s.rate)
	if err != nil {
		return nil, err
	}
	runs, err := alternate(ctx, s, entries)
	return allMedians(runs), err
}

// alternate returns each entry's runs. Every second run goes backwards, so that a drift of the machine's speed favours nobody.
func alternate(ctx context.Context, s settings, entries []entry) ([][]result, error) {
	runs := make([][]result, len(entries))
	for run := range s.runs {
		fmt.Fprintf(os.Stderr, "life: run %d of %d\n", run+1, s.runs)
		s.seed = uint64(run) // the contenders of a run get the same arrivals
		order := slices.All(entries)
		if run%2 == 1 {
			order = slices.Backward(entries)
		}
		for i, e := range order {
			r, err := measureLife(ctx, s, e, func(m *measurement, ctx context.Context) (result, error) {
				return m.tryToHold(ctx, e.rate, s.length, false)
			})
			if err != nil {
				return nil, fmt.Errorf("%s: %w", e.name, err)
			}
			runs[i] = append(runs[i], r)
		}
	}
	return runs, nil
}

func allMedians(runs [][]result) (results []result) {
	for _, of := range runs {
		results = append(results, medians(of))
	}
	return results
}

// medians returns the median of each figure. The rate has held if it held in every run.
func medians(runs []result) result {
	m := runs[0]
	m.Runs = runs
	m.Held = !slices.ContainsFunc(runs, func(r result) bool { return !r.Held })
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
