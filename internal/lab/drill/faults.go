//go:build unix

package drill

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"syscall"
	"time"

	"jetmesh/internal/retry"
)

// inject runs one fault from start to end. It returns an error if a process or server misbehaved, or if the drill
// itself failed. A fault that is impossible at the moment, such as filling a stream that does not exist, is not an
// error. For a fault of NATS or a Rewind, the caller holds natsFaults.
func (d *drill) inject(ctx context.Context, f Fault) error {
	process, server, isLink := strings.Cut(f.Target, "/")
	switch {
	case f.Kind == Pause:
		return d.pause(ctx, f)
	case f.Kind == Isolate:
		return d.isolate(ctx, f)
	case f.Kind == Vanish:
		return d.vanish(ctx, f.Target)
	case isLink:
		return d.injectNetworkFault(ctx, d.links[process+"/"+server], f)
	case faultDomain(f.Target) == natsServer:
		return d.injectNATSFault(ctx, f)
	case f.Kind == Rewind:
		return d.rewind(ctx, f)
	case f.Target == postgresServer:
		d.servers.postgresFaults.Lock()
		defer d.servers.postgresFaults.Unlock()
		return d.injectPostgresFault(ctx, f)
	}
	p := d.processes[f.Target]
	if f.Kind == Hold { // may overlap with other faults of the process
		end := "commit"
		if f.Hard {
			end = "rollback"
		}
		_ = p.sendLine(fmt.Sprintf("%s %s", f.For, end)) // an exiting process may miss it
		return nil
	}
	p.faults.Lock()
	defer p.faults.Unlock()
	switch f.Kind {
	case Kill:
		err := p.stop(syscall.SIGKILL)
		retry.Sleep(ctx, f.For)
		return errors.Join(err, p.start())
	case Restart:
		return errors.Join(p.stop(syscall.SIGTERM), p.start())
	case Stop:
		p.signal(syscall.SIGSTOP)
		retry.Sleep(ctx, f.For)
		p.signal(syscall.SIGCONT)
		return nil
	case Clock:
		err := stepClock(d.clock(p.name), f.Size)
		retry.Sleep(ctx, f.For)
		return errors.Join(err, stepClock(d.clock(p.name), 0))
	}
	return fmt.Errorf("drill: no fault %s for %s", f.Kind, f.Target)
}

// injectNetworkFault applies a fault to all of a process's links to Postgres, or to all its links to NATS.
func (d *drill) injectNetworkFault(ctx context.Context, links []*link, f Fault) error {
	var err error
	for _, l := range links {
		l.faults.Lock()
		defer l.faults.Unlock()
		switch f.Kind {
		case Cut:
			l.cut()
		case Hang:
			err = errors.Join(err, l.hang())
		case Slow:
			err = errors.Join(err, l.slow(f.Size))
		}
	}
	retry.Sleep(ctx, f.For)
	for _, l := range links {
		err = errors.Join(err, l.restore())
	}
	return err
}

func (d *drill) injectNATSFault(ctx context.Context, f Fault) error {
	s := d.servers
	node := s.node(f.Target)
	switch f.Kind {
	case Kill:
		node.Kill()
		retry.Sleep(ctx, f.For)
		return errors.Join(node.Restart(context.WithoutCancel(ctx)), s.awaitCaughtUp(ctx))
	case Restart:
		return errors.Join(node.Restart(context.WithoutCancel(ctx)), s.awaitCaughtUp(ctx))
	case Stop:
		err := node.Pause()
		retry.Sleep(ctx, f.For)
		return errors.Join(err, node.Resume(), s.awaitCaughtUp(ctx))
	case Settings:
		return s.withNATSSettings(ctx, node, f.Settings, func() { retry.Sleep(ctx, f.For) })
	case Replace:
		return d.replace(ctx, node, f)
	case Wipe:
		d.joinDuring(Wipe)
		from := time.Now()
		err := s.wipe(context.WithoutCancel(ctx), f)
		d.recordWipe(from, time.Now())
		return err
	case PowerCut:
		from := time.Now()
		err := s.cutPower(context.WithoutCancel(ctx), f, d.cfg.Seed)
		d.recordWipe(from, time.Now())
		return err
	case Full:
		if err := s.keepFull(ctx, f.For); err != nil {
			d.logf("ballast: %v", err)
		}
		return s.removeBallast(ctx)
	}
	return fmt.Errorf("drill: no fault %s for NATS", f.Kind)
}

func (d *drill) injectPostgresFault(ctx context.Context, f Fault) error {
	pg := d.servers.postgres
	switch f.Kind {
	case Kill:
		err := pg.Kill()
		retry.Sleep(ctx, f.For)
		return errors.Join(err, pg.Restart(context.WithoutCancel(ctx)))
	case Restart:
		return pg.Restart(context.WithoutCancel(ctx))
	case Settings:
		return d.servers.withPostgresSettings(ctx, f.Settings, func() { retry.Sleep(ctx, f.For) })
	case Truncate:
		return d.truncate(ctx, f)
	case Failover:
		return d.failOver(ctx, f)
	}
	return fmt.Errorf("drill: no fault %s for Postgres", f.Kind)
}
