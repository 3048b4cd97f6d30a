package bench

import (
	"cmp"
	"context"
	"time"

	"jetmesh/internal/bench/cputime"
)

// Cost is the CPU time of one event in each process, in microseconds. It varies less than a rate on a shared machine.
type Cost struct {
	Phase    string  `json:"phase"`
	Postgres float64 `json:"postgres_cpu_us"` // 0 unless the run started Postgres itself
	NATS     float64 `json:"nats_cpu_us"`
	Relay    float64 `json:"relay_cpu_us"`
	Handlers float64 `json:"handlers_cpu_us"` // this process, which also runs the delaying proxies
	Total    float64 `json:"total_cpu_us"`
}

// startMetered starts a relay. The function it returns records the CPU time used since then, divided among the events.
// Only Linux reports these times; elsewhere it records nothing.
func (p *phase) startMetered(ctx context.Context, startRelay func(context.Context) error) (record func(events int), err error) {
	before, errBefore := p.cpuTimes()
	ownBefore := cputime.Own() // read after the scan of /proc, which uses CPU time itself
	if err := startRelay(ctx); err != nil {
		return nil, err
	}
	return func(events int) {
		own := cputime.Own() - ownBefore
		after, errAfter := p.cpuTimes()
		relay, errRelay := cputime.Of(p.relayProcess.cmd.Process.Pid)
		if err := cmp.Or(errBefore, errAfter, errRelay); err != nil {
			p.logf("no CPU times: %v", err)
			return
		}
		each := func(d time.Duration) float64 { return round(float64(d.Microseconds())/float64(events), 1) }
		c := Cost{
			Phase: p.name, Postgres: each(after.postgres - before.postgres), NATS: each(after.nats - before.nats),
			Relay: each(relay), Handlers: each(own),
		}
		c.Total = round(c.Postgres+c.NATS+c.Relay+c.Handlers, 1)
		p.result.Costs = append(p.result.Costs, c)
	}, nil
}

type cpuTimes struct{ postgres, nats time.Duration }

func (b *bench) cpuTimes() (t cpuTimes, err error) {
	if b.postgresPid != 0 {
		if t.postgres, err = cputime.Of(b.postgresPid); err != nil {
			return t, err
		}
	}
	t.nats, err = cputime.Of(b.nats.Pid())
	return t, err
}
