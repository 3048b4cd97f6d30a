package main

import (
	"context"
	"fmt"
)

// comparePurging measures each contender several times in a row, once it purges as many events as it writes.
func comparePurging(ctx context.Context, s settings) ([]result, error) {
	return measureEach(ctx, s, "purging", s.purging, func(m *measurement, ctx context.Context) (result, error) {
		if _, err := m.stage(ctx, "aging", m.entry.rate, s.aging, false); err != nil {
			return result{}, err
		}
		var runs []result
		for range s.runs {
			r, err := m.tryToHold(ctx, m.entry.rate, s.length, false)
			if err != nil {
				return result{}, err
			}
			runs = append(runs, r)
		}
		return medians(runs), nil
	})
}

// measureEach takes the contenders that a flag lists through the same stages, one after the other.
func measureEach(ctx context.Context, s settings, flag, list string, stages func(*measurement, context.Context) (result, error)) (results []result, _ error) {
	entries, err := parseEntries(flag, list, s.rate)
	if err != nil {
		return nil, err
	}
	for _, e := range entries {
		r, err := measureLife(ctx, s, e, stages)
		if err != nil {
			return results, fmt.Errorf("%s: %w", e.name, err)
		}
		results = append(results, r)
	}
	return results, nil
}
