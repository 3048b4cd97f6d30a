package main

import (
	"context"
	"errors"
	"fmt"
	"time"
)

const minRate, maxRate = 10, 100_000 // events a second

// compareHighest finds each contender's highest rate. If a search fails, it still returns the others.
func compareHighest(ctx context.Context, s settings) ([]result, error) {
	entries, err := parseEntries("rates", s.rates, s.rate)
	if err != nil {
		return nil, err
	}
	var results []result
	var errs []error
	for _, e := range entries {
		r, err := measureLife(ctx, s, e, (*measurement).search)
		if err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", e.name, err))
		} else {
			results = append(results, r)
		}
		if ctx.Err() != nil {
			break
		}
	}
	return results, errors.Join(errs...)
}

// search returns the figures of the highest rate that has held. Short trials narrow the search, since holds take long.
func (m *measurement) search(ctx context.Context) (result, error) {
	var short bracket
	rate := m.entry.rate
	if m.trial > 0 {
		err := short.narrow(rate, 4, func(rate int) (bool, error) {
			o, err := m.stage(ctx, "trial", rate, m.trial, true)
			if err == nil && !o.held { // one pause of the disk can fail a trial
				o, err = m.stage(ctx, "trial", rate, m.trial, true)
			}
			return o.held, err
		})
		if err != nil {
			return result{}, err
		}
		rate = max(short.failed*4/5, minRate)
	}
	if left := m.aging - time.Since(m.began); left >= time.Second {
		if _, err := m.stage(ctx, "aging", rate, left, false); err != nil {
			return result{}, err
		}
	}
	var best result
	long := bracket{failed: short.failed}
	err := long.narrow(rate, 13, func(rate int) (bool, error) {
		r, err := m.tryToHold(ctx, rate, m.hold, true)
		if r.Held {
			best = r
		}
		return r.Held, err
	})
	best.TrialRate, best.FailedRate = short.held, long.failed
	return best, err
}

// A bracket has the highest rate that has held and the lowest that has failed, or 0 while there is none.
type bracket struct{ held, failed int }

// narrow tries rates until one has held and one at most percent higher has failed. Otherwise it returns an error.
func (b *bracket) narrow(rate, percent int, holds func(rate int) (bool, error)) error {
	for {
		held, err := holds(rate)
		if err != nil {
			return err
		}
		if held {
			b.held = rate
		} else {
			b.failed = rate
		}
		switch {
		case b.failed == 0:
			rate += max(rate/4, 1)
		case b.held == 0 && rate <= minRate:
			return fmt.Errorf("not even %d events a second hold: let nothing else run on this machine", rate)
		case b.held == 0:
			rate = max(rate*4/5, minRate)
		case b.failed-b.held <= max(b.held*percent/100, 1):
			return nil
		default:
			rate = (b.held + b.failed) / 2
		}
	}
}
