//go:build unix

package drill

import (
	"context"
	"errors"
	"fmt"
	"syscall"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/retry"
)

// truncate blocks the writers, waits until all events are settled, and empties the outbox of eventsDB. So the truncate
// itself loses no event. The rows are copied to drill_removed for the oracle.
func (d *drill) truncate(ctx context.Context, f Fault) error {
	if d.unsettled {
		return nil // an earlier truncate has reported the unsettled events
	}
	if f.Hard {
		for _, name := range relays {
			d.processes[name].faults.Lock()
			defer d.processes[name].faults.Unlock()
		}
	}
	d.joining.Lock()
	defer d.joining.Unlock()
	unlock, err := d.lockWriters(ctx)
	if err != nil {
		return err
	}
	defer unlock()
	left, err := d.awaitSettled(ctx, truncateIdleTimeout)
	if err != nil {
		return err
	}
	if left > 0 {
		d.unsettled = true
		return fmt.Errorf("%d events are not settled, and none was within %s although nothing is written: the outbox is not truncated any more", left, truncateIdleTimeout)
	}
	conn, err := pgx.Connect(ctx, d.servers.databaseURL())
	if err != nil {
		return err
	}
	defer conn.Close(context.WithoutCancel(ctx))
	last, err := d.truncateOutbox(ctx, conn, f.Hard)
	if f.Hard {
		defer func() {
			for _, name := range relays {
				if err := d.processes[name].start(); err != nil {
					d.addFinding(Finding{Rule: "fault", Text: err.Error()})
				}
			}
		}()
	}
	if err != nil {
		return err
	}
	unlock()
	if f.AdvanceSeq {
		if err := advanceSequence(ctx, conn, last); err != nil {
			return err
		}
	}
	retry.Sleep(ctx, f.For)
	return nil
}

// truncateOutbox truncates the outbox and restarts its sequence. It returns the sequence's previous value.
func (d *drill) truncateOutbox(ctx context.Context, conn *pgx.Conn, killRelays bool) (last int64, err error) {
	round := d.truncated.Add(1)
	err = pgx.BeginFunc(ctx, conn, func(tx pgx.Tx) error {
		if err := tx.QueryRow(ctx, `select last_value from mesh.outbox_seq_seq`).Scan(&last); err != nil {
			return err
		}
		_, err := tx.Exec(ctx, fmt.Sprintf(`
			lock table mesh.outbox, mesh.outbox_attempt in access exclusive mode;
			insert into drill_removed %s;
			truncate mesh.outbox, mesh.outbox_attempt restart identity;
			alter table drill_order alter round set default %d`, selectRows, round))
		if killRelays {
			for _, name := range relays {
				err = errors.Join(err, d.processes[name].stop(syscall.SIGKILL))
			}
		}
		return err
	})
	return last, err
}

// advanceSequence waits until some new events have low seqs, then advances the outbox's sequence past last.
func advanceSequence(ctx context.Context, conn *pgx.Conn, last int64) error {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second) // the writers may be down
	defer cancel()
	for written := int64(0); written < minStartEvents && ctx.Err() == nil; retry.Sleep(ctx, 20*time.Millisecond) {
		if err := conn.QueryRow(ctx, `select count(*) from mesh.outbox`).Scan(&written); err != nil {
			return err
		}
	}
	_, err := conn.Exec(context.WithoutCancel(ctx), `select count(nextval('mesh.outbox_seq_seq')) from generate_series(1, $1)`, last)
	return err
}
