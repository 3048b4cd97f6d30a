package bench

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"
)

// Saga holds the results and conditions of RunSaga. Scripts read the JSON keys.
type Saga struct {
	DurableRatio  float64 `json:"durable_ratio" about:"durable_per_s over bare_commits_per_s, the median over the rounds"`
	MemoryRatio   float64 `json:"memory_ratio" about:"memory_per_s over bare_business_per_s, the median over the rounds"`
	Durable       float64 `json:"durable_per_s" about:"sagas of two actions that do nothing, with a log in Postgres, the median of the rounds"`
	Commits       float64 `json:"bare_commits_per_s" about:"the same commits by a bare loop: a row for each action, then the business transaction"`
	Memory        float64 `json:"memory_per_s" about:"the same sagas without a log"`
	Business      float64 `json:"bare_business_per_s" about:"the business transaction alone: an order and its event"`
	DurableWrites float64 `json:"durable_commits" about:"that a saga with a log waits for: one before each call, and the business transaction's"`
	MemoryWrites  float64 `json:"memory_commits" about:"the same without a log"`
	DurableTrips  float64 `json:"durable_round_trips" about:"to Postgres, of a saga with a log"`
	MemoryTrips   float64 `json:"memory_round_trips" about:"the same without a log; the difference is what the state costs"`
	BusinessTrips float64 `json:"bare_business_round_trips" about:"the same of the business transaction alone"`
	Rounds        int     `json:"rounds" about:"in each of which all four are measured, by turns of 250 ms"`
	Seconds       float64 `json:"seconds" about:"of each in a round"`
	Connections   int     `json:"connections" about:"sagas at once, each after the other as fast as it can"`
	Conditions
	Each []SagaRound `json:"each"`
}

// SagaRound holds the rates of one round. Each round is reported, because a median hides bimodal results.
type SagaRound struct {
	Round    int     `json:"round"`
	Durable  float64 `json:"durable_per_s"`
	Commits  float64 `json:"bare_commits_per_s"`
	Memory   float64 `json:"memory_per_s"`
	Business float64 `json:"bare_business_per_s"`
}

// RunSaga compares sagas with the commits that they cannot avoid. It needs Connections, Rounds and Duration.
//
// For a saga of n actions, the log adds n commits of one round trip each, and one round trip to the business
// transaction. None of these can be saved:
//
//   - Each call must be logged before it is made. Otherwise a crash during the call leaves an effect that nobody
//     compensates. The calls cannot share a commit, because one call's result may decide whether there is another.
//   - The decision must be part of the business transaction. With separate commits, a crash between them would leave
//     the decision and the saved data in conflict. The decision shares a round trip with BEGIN, but not with Save,
//     because a saga that another process took over must not reach Save.
//   - A call's result is free: it is sent with the next write.
//
// Without a log, a saga takes one round trip less than the bare business transaction, because BEGIN is sent with Save.
// The bare loop inserts one row for each write of the log, and checks nothing. No relay runs.
func RunSaga(ctx context.Context, cfg Config) (Saga, error) {
	b := newBench(cfg)
	r := Saga{Rounds: cfg.Rounds, Seconds: cfg.Duration.Seconds(), Connections: cfg.Connections, Each: make([]SagaRound, cfg.Rounds)}
	steps := []step{{"round_trips", func(ctx context.Context, _ *phase) error { return b.countSagas(ctx, &r) }}}
	for i := range r.Each {
		steps = append(steps, step{fmt.Sprintf("sagas_%d", i+1), func(ctx context.Context, _ *phase) error {
			r.Each[i].Round = i + 1
			return b.sagaRound(ctx, &r.Each[i])
		}})
	}
	if err := b.measure(ctx, steps...); err != nil {
		return Saga{}, err
	}
	r.Conditions = b.result.Conditions
	r.summarize()
	return r, nil
}

// sagaTurn is how long each variant runs in turn. Short turns spread other load evenly over the variants.
const sagaTurn = 250 * time.Millisecond

// sagaRound runs the variants in turns, each for Duration in total. The first turn only prepares statements.
func (b *bench) sagaRound(ctx context.Context, r *SagaRound) error {
	variants, err := b.sagaVariants(ctx, b.service.pool)
	if err != nil {
		return err
	}
	if err := b.vacuumAndCheckpoint(ctx); err != nil {
		return err
	}
	begun, counted, took := make([]int, len(variants)), make([]int, len(variants)), make([]time.Duration, len(variants))
	for turn := range 1 + int(b.Duration/sagaTurn) {
		for i := range variants {
			if turn%2 == 1 {
				i = len(variants) - 1 - i
			}
			began := time.Now()
			n, err := runFor(sagaTurn, b.Connections, func(n int) error { return variants[i].do(ctx, begun[i]+n) })
			if err != nil {
				return err
			}
			begun[i] += n
			if turn > 0 {
				counted[i] += n
				took[i] += time.Since(began)
			}
		}
	}
	rates := map[string]*float64{"durable": &r.Durable, "commits": &r.Commits, "memory": &r.Memory, "business": &r.Business}
	for i, variant := range variants {
		*rates[variant.name] = perSecond(counted[i], took[i])
		b.logf("%s: %.0f per second", variant.name, *rates[variant.name])
	}
	return nil
}

// runFor calls do from several workers for the given duration, and returns the number of calls. Each call gets a unique
// n.
func runFor(duration time.Duration, workers int, do func(n int) error) (int, error) {
	var next atomic.Int64
	var wg sync.WaitGroup
	errs := make([]error, workers)
	began := time.Now()
	for i := range workers {
		wg.Go(func() {
			for errs[i] == nil && time.Since(began) < duration {
				errs[i] = do(int(next.Add(1) - 1))
			}
		})
	}
	wg.Wait()
	return int(next.Load()), errors.Join(errs...)
}

// summarize computes the medians over the rounds.
func (r *Saga) summarize() {
	var durable, commits, memory, business, durableRatio, memoryRatio []float64
	for i, one := range r.Each {
		durable = append(durable, one.Durable)
		commits = append(commits, one.Commits)
		memory = append(memory, one.Memory)
		business = append(business, one.Business)
		durableRatio = append(durableRatio, one.Durable/one.Commits)
		memoryRatio = append(memoryRatio, one.Memory/one.Business)
		r.Each[i] = SagaRound{one.Round, round(one.Durable, 0), round(one.Commits, 0), round(one.Memory, 0), round(one.Business, 0)}
	}
	r.DurableRatio = round(median(durableRatio), 3)
	r.MemoryRatio = round(median(memoryRatio), 3)
	r.Durable = round(median(durable), 0)
	r.Commits = round(median(commits), 0)
	r.Memory = round(median(memory), 0)
	r.Business = round(median(business), 0)
}
