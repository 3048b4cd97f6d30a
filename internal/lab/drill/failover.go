//go:build unix

package drill

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/devserver/postgres"
	"jetmesh/internal/lab/drill/workload"
	"jetmesh/internal/retry"
)

// failOver promotes a lagging standby. Writers pause meanwhile, so the standby lacks only outcomes, not events.
func (d *drill) failOver(ctx context.Context, f Fault) (err error) {
	// The platform does not take the writers' lock, so stop its processes instead.
	away := slices.Concat(customers, platforms)
	for _, name := range away {
		p := d.processes[name]
		p.faults.Lock()
		defer p.faults.Unlock()
		if err := p.stop(syscall.SIGTERM); err != nil {
			return err
		}
	}
	defer func() {
		for _, name := range away {
			err = errors.Join(err, d.processes[name].start())
		}
	}()
	pg := d.servers.postgres
	// Freeze the handlers, so that the standby gets events that are still unhandled.
	standing := true
	for _, name := range handlers {
		p := d.processes[name]
		p.faults.Lock()
		defer p.faults.Unlock()
		p.signal(syscall.SIGSTOP)
	}
	goOn := func() {
		if standing {
			for _, name := range handlers {
				d.processes[name].signal(syscall.SIGCONT)
			}
		}
		standing = false
	}
	defer goOn()
	retry.Sleep(ctx, time.Second)
	unlock, err := d.lockWriters(ctx)
	if err != nil {
		return err
	}
	defer unlock()
	dir := filepath.Join(d.dir, "standby")
	standby, err := pg.Standby(ctx, postgres.Config{Dir: dir, Durable: true, Settings: postgresSettings})
	if err != nil {
		return err
	}
	stopped := false
	defer func() {
		if !stopped {
			err = errors.Join(err, standby.Stop())
		}
		err = errors.Join(err, os.RemoveAll(dir))
	}()
	if err := standby.Detach(ctx); err != nil {
		return err
	}
	from := time.Now()
	d.joinDuring(Failover) // the standby will lack the subscriber, its copies and its effects
	goOn()
	retry.Sleep(ctx, f.For)
	if err := pg.Kill(); err != nil {
		return err
	}
	d.lostPrimaries.Add(1)
	// Restart the promoted data at the old address, as if a DNS name had been switched.
	if err := errors.Join(standby.Promote(context.WithoutCancel(ctx)), standby.Stop()); err != nil {
		return err
	}
	stopped = true
	data := filepath.Join(d.dir, postgresServer, "data")
	if err := errors.Join(os.RemoveAll(data), os.Rename(filepath.Join(dir, "data"), data), pg.Restart(context.WithoutCancel(ctx))); err != nil {
		return err
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.failovers = append(d.failovers, span{from, time.Now()})
	return nil
}

// lockWriters blocks all writers until unlock is called. It is safe to call unlock more than once.
func (d *drill) lockWriters(ctx context.Context) (unlock func(), err error) {
	var conns []*pgx.Conn
	unlock = func() {
		for _, conn := range conns {
			_ = conn.Close(context.WithoutCancel(ctx)) // the lock ends with the session, even if Close fails
		}
	}
	for _, database := range checkedDBs {
		conn, err := pgx.Connect(ctx, d.servers.conductorURL(database))
		if err == nil {
			conns = append(conns, conn)
		}
		// Poll for the lock. A queued request would block all writers for as long as one writer holds a transaction
		// open.
		for locked := false; err == nil && !locked; retry.Sleep(ctx, 20*time.Millisecond) {
			err = conn.QueryRow(ctx, `select pg_try_advisory_lock($1)`, workload.WritersLock).Scan(&locked)
		}
		if err != nil {
			unlock()
			return nil, fmt.Errorf("drill: keep writers waiting: %w", err)
		}
	}
	return unlock, nil
}
