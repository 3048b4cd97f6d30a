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
	b.logf("phase %s", name)
	if err := b.reset(ctx); err != nil {
		return err
	}
	ctx, fail := context.WithCancelCause(ctx)
	p := &phase{bench: b, name: name, fail: fail}
	p.watch.Go(func() {
		select {
		case <-ctx.Done():
		case <-b.nats.Done():
			fail(errors.New("the NATS server ended"))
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

// reset recreates the outbox and the streams.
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

// A phase is one measurement. It owns the processes and handlers that it starts, and stops them when it ends.
type phase struct {
	*bench
	name  string
	fail  context.CancelCauseFunc // aborts the phase when a process or handler fails
	watch sync.WaitGroup
	stops []func() error

	relayProcess            *process     // the relay that was started last
	stopRelay, stopHandlers func() error // stop the latest relay or handlers before the phase ends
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

// profile writes a CPU profile of this process, which runs the handlers, until stop is called.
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
	return p.startRelayProcess(ctx, "jetmesh serve: ready", "serve", "--log-level", "info", "--max-lag", "10000000") // a high limit, because some phases have no handlers
}

// startRelayProcess starts a jetmesh command as the phase's relay.
func (p *phase) startRelayProcess(ctx context.Context, ready string, args ...string) error {
	r, stop, err := p.startServing(ctx, "relay", ready, args...)
	if err == nil {
		p.relayProcess = r
		p.stopRelay = stop
	}
	return err
}

// startServing runs a jetmesh command until stop is called or the phase ends. It records the process's peak RSS in
// p.peakRSS: a relay's under the phase's name, any other under "<phase> <role>".
func (p *phase) startServing(ctx context.Context, role, ready string, args ...string) (r *process, stop func() error, err error) {
	args = append(args, "--schema", string(p.Schema), "--prefix", p.Prefix)
	if p.Profiles != "" {
		args = append(args, "--cpu-profile", filepath.Join(p.Profiles, role+"-"+p.name+".pprof"))
	}
	r, err = startProcess(ctx, p.Executable, args,
		[]string{"JETMESH_DATABASE_URL=" + p.service.databaseURL, "JETMESH_NATS_URL=" + p.service.natsURL}, ready)
	if err != nil {
		return nil, nil, fmt.Errorf("start the %s: %w", role, err)
	}
	var wanted atomic.Bool
	p.watch.Go(func() {
		<-r.done
		if !wanted.Load() && !r.killed.Load() {
			p.fail(fmt.Errorf("the %s ended: %w", role, r.failure()))
		}
	})
	stop = sync.OnceValue(func() error {
		wanted.Store(true)
		for _, line := range r.output.warnings() {
			p.logf("the %s: %s", role, line)
		}
		if err := r.stop(); err != nil {
			return fmt.Errorf("stop the %s: %w", role, err)
		}
		peak := r.peakRSS.Load()
		if peak == 0 {
			return fmt.Errorf("this system does not tell the %s's resident size", role)
		}
		name := p.name
		if role != "relay" {
			name += " " + role
		}
		p.peakRSS[name] = max(p.peakRSS[name], float64(peak)/(1<<20))
		return nil
	})
	p.stops = append(p.stops, stop)
	return r, stop, nil
}
