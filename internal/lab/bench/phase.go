package bench

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"runtime/pprof"
	"sync"
	"sync/atomic"
)

// phase runs one phase on fresh streams and an empty outbox.
func (b *bench) phase(ctx context.Context, name string, run func(context.Context, *phase) error) error {
	b.say("phase %s", name)
	if err := b.reset(ctx); err != nil {
		return err
	}
	ctx, fail := context.WithCancelCause(ctx)
	p := &phase{bench: b, name: name, fail: fail}
	p.watch.Go(func() {
		select {
		case <-ctx.Done():
		case <-b.nats.Done():
			if !b.restarts.Load() {
				fail(errors.New("the NATS server ended"))
			}
		case <-b.postgresDone:
			fail(errors.New("the Postgres server ended"))
		}
	})
	stopProfile, err := p.profile()
	if err == nil {
		err = errors.Join(run(ctx, p), stopProfile())
	}
	if ctx.Err() != nil {
		err = context.Cause(ctx) // the root cause, not the cancellation
	}
	return errors.Join(err, p.end())
}

// reset makes the outbox and the streams anew.
func (b *bench) reset(ctx context.Context) error {
	if err := b.resetOutbox(ctx); err != nil {
		return err
	}
	if err := b.resetStreams(ctx); err != nil {
		return err
	}
	runtime.GC() // keep the previous phase's garbage out of this measurement
	return nil
}

// A phase starts processes and handlers that end with it.
type phase struct {
	*bench
	name  string
	fail  context.CancelCauseFunc // ends the phase when one of them breaks
	watch sync.WaitGroup
	stops []func() error

	relayProcess            *process     // the latest
	stopRelay, stopHandlers func() error // end the latest before the phase does
}

func (p *phase) end() error {
	var errs []error
	for i := len(p.stops) - 1; i >= 0; i-- {
		errs = append(errs, p.stops[i]())
	}
	p.fail(nil)
	p.watch.Wait()
	return errors.Join(errs...)
}

// profile writes a profile of this process, which runs the handlers, until stop is called.
func (p *phase) profile() (stop func() error, err error) {
	if p.Profiles == "" {
		return func() error { return nil }, nil
	}
	if err := os.MkdirAll(p.Profiles, 0o755); err != nil {
		return nil, fmt.Errorf("write a profile: %w", err)
	}
	f, err := os.Create(filepath.Join(p.Profiles, "handlers-"+p.name+".pprof"))
	if err != nil {
		return nil, fmt.Errorf("write a profile: %w", err)
	}
	if err := pprof.StartCPUProfile(f); err != nil {
		return nil, errors.Join(fmt.Errorf("write a profile: %w", err), f.Close())
	}
	return func() error {
		pprof.StopCPUProfile()
		return f.Close()
	}, nil
}

// startRelay starts `jetmesh serve`.
func (p *phase) startRelay(ctx context.Context) error {
	return p.startRelayProcess(ctx, "jetmesh serve: ready", "serve", "--log-level", "info", "--max-lag", "10000000") // nobody takes its backlog
}

// startRelayProcess starts a command of this program that relays.
func (p *phase) startRelayProcess(ctx context.Context, ready string, args ...string) error {
	r, stop, err := p.startServing(ctx, "relay", ready, args...)
	if err == nil {
		p.relayProcess, p.stopRelay = r, stop
	}
	return err
}

// startServing starts a command of this program that works until the phase ends, or until it is stopped, and notes its
// largest resident size: a relay's under the phase's name, of others with their own behind it.
func (p *phase) startServing(ctx context.Context, who, ready string, args ...string) (r *process, stop func() error, err error) {
	args = append(args, "--schema", string(p.Schema), "--prefix", p.Prefix)
	if p.Profiles != "" {
		args = append(args, "--cpu-profile", filepath.Join(p.Profiles, who+"-"+p.name+".pprof"))
	}
	r, err = startProcess(ctx, p.Executable, args,
		[]string{"JETMESH_DATABASE_URL=" + p.service.databaseURL, "JETMESH_NATS_URL=" + p.service.natsURL}, ready)
	if err != nil {
		return nil, nil, fmt.Errorf("start the %s: %w", who, err)
	}
	var wanted atomic.Bool
	p.watch.Go(func() {
		<-r.done
		if !wanted.Load() && !r.killed.Load() {
			p.fail(fmt.Errorf("the %s ended: %w", who, r.failure()))
		}
	})
	stop = sync.OnceValue(func() error {
		wanted.Store(true)
		for _, line := range r.output.warnings() {
			p.say("the %s: %s", who, line)
		}
		if err := r.stop(); err != nil {
			return fmt.Errorf("stop the %s: %w", who, err)
		}
		peak := r.peak.Load()
		if peak == 0 {
			return fmt.Errorf("this system does not tell the %s's resident size", who)
		}
		name := p.name
		if who != "relay" {
			name += " " + who
		}
		p.peaks[name] = max(p.peaks[name], float64(peak)/(1<<20))
		return nil
	})
	p.stops = append(p.stops, stop)
	return r, stop, nil
}
