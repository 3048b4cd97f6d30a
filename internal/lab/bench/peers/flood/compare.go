package main

import (
	"context"
	"fmt"
	"os"
	"time"

	"github.com/rs/zerolog"

	"jetmesh/internal/lab/bench/peers/rig"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

func measureAll(ctx context.Context, list []scenario, on rig.Rig) (err error) {
	alone := map[[2]bool]result{} // several cases compare with the same run
	for i := range list {
		s := &list[i]
		if s.Fair, err = measure(ctx, *s, true, on); err != nil {
			return fmt.Errorf("%s, in turn: %w", s.Name, err)
		}
		if s.sharesPool {
			without := *s
			without.hangingEvents = 0
			without.slowEvents = 0
			if s.Alone, err = measure(ctx, without, true, on); err != nil {
				return fmt.Errorf("%s, alone: %w", s.Name, err)
			}
			fmt.Fprintf(os.Stderr, "flood: %s: %s s, %s s alone\n", s.Name, s.Fair, s.Alone)
			continue
		}
		if s.hanging > 0 {
			kind, without := [2]bool{s.ordered, s.transactional}, *s
			without.hangingEvents = 0
			if _, known := alone[kind]; !known {
				if alone[kind], err = measure(ctx, without, true, on); err != nil {
					return fmt.Errorf("%s, alone: %w", s.Name, err)
				}
			}
			s.Alone = alone[kind]
			fmt.Fprintf(os.Stderr, "flood: %s: %s s, %.2f of the rate alone\n", s.Name, s.Fair, s.Fair.Rate/s.Alone.Rate)
			continue
		}
		if s.Plain, err = measure(ctx, *s, false, on); err != nil {
			return fmt.Errorf("%s, in plain order: %w", s.Name, err)
		}
		fmt.Fprintf(os.Stderr, "flood: %s: %s s in turn, %s s in plain order\n", s.Name, s.Fair, s.Plain)
	}
	return nil
}

// measure performs one run.
func measure(ctx context.Context, s scenario, fair bool, on rig.Rig) (measured result, _ error) {
	r := &run{scenario: s, fair: fair}
	cfg := rig.Config{Schemas: []outbox.Schema{"one"}, Connections: 24, RoundTrip: s.roundTrip, Mesh: meshConfig}
	if s.twoOutboxes {
		cfg.Schemas = append(cfg.Schemas, "two")
	}
	measureRun := r.measure
	if s.sharesPool {
		cfg.Connections = 4
		cfg.Mesh.Defaults.Tenant = r.header()
		measureRun = r.measurePool
	}
	err := on.Run(ctx, cfg, func(ctx context.Context, started *rig.Run) (err error) {
		r.Run = started
		measured, err = measureRun(ctx)
		return err
	})
	return measured, err
}

// The short DrainTimeout spares each run the wait for its hanging calls.
var meshConfig = mesh.Config{Logger: zerolog.New(os.Stderr).Level(zerolog.ErrorLevel), DrainTimeout: time.Second}
