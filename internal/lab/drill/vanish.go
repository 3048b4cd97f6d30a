//go:build unix

package drill

import (
	"context"
	"errors"
	"fmt"
	"syscall"
	"time"

	"jetmesh/internal/retry"
)

const (
	maxNoteHold  = time.Minute // the default Timeout and its margin, with room for a busy machine
	vanishSearch = 20 * time.Second
)

// vanish freezes a process while it holds inbox notes, and kills it only after Postgres has ended those transactions. Its
// kernel still answers, so keepalive does not help. If the process holds no note for a while, the fault does not happen.
func (d *drill) vanish(ctx context.Context, name string) error {
	d.servers.postgresFaults.Lock() // other faults would close the connections
	defer d.servers.postgresFaults.Unlock()
	p := d.processes[name]
	p.faults.Lock()
	defer p.faults.Unlock()
	for _, l := range d.links[name+"/"+postgresServer] {
		l.faults.Lock()
		defer l.faults.Unlock()
	}
	held := d.freezeInHandler(ctx, p)
	if held == 0 {
		return nil
	}
	from := time.Now()
	var err error
	for retry.Sleep(ctx, time.Second) == nil && d.noteHolders(ctx, name) > 0 {
		if time.Since(from) > maxNoteHold {
			err = fmt.Errorf("its transactions still hold their notes after %s", maxNoteHold)
			break
		}
	}
	d.logf("%s has vanished with notes in %d transactions, and held them for %s", name, held, time.Since(from).Round(time.Second))
	return errors.Join(err, p.stop(syscall.SIGKILL), p.start())
}

// freezeInHandler returns how many of the frozen process's transactions hold notes. After 0, the process runs on.
func (d *drill) freezeInHandler(ctx context.Context, p *process) int {
	for from := time.Now(); time.Since(from) < vanishSearch && retry.Sleep(ctx, 20*time.Millisecond) == nil; {
		if d.noteHolders(ctx, p.name) == 0 {
			continue
		}
		p.signal(syscall.SIGSTOP)
		retry.Sleep(ctx, 200*time.Millisecond) // a COMMIT may be on its way
		if held := d.noteHolders(ctx, p.name); held > 0 {
			return held
		}
		p.signal(syscall.SIGCONT)
	}
	return 0
}

// noteHolders counts a process's idle transactions that have written to the inbox.
func (d *drill) noteHolders(ctx context.Context, process string) (n int) {
	const query = `select count(distinct pid) from pg_stat_activity join pg_locks using (pid)
		where application_name = $1 and state = 'idle in transaction' and backend_xid is not null and relation = 'mesh.inbox'::regclass`
	if err := d.servers.pools[eventsDB].QueryRow(ctx, query, process).Scan(&n); err != nil && ctx.Err() == nil {
		d.logf("look for the notes of %s: %v", process, err)
	}
	return n
}
