package saga

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/jackc/pgerrcode"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	actions "jetmesh/internal/engine/action"
	"jetmesh/internal/engine/travel"
	"jetmesh/internal/pg/lazytx"
	"jetmesh/internal/retry"
	"jetmesh/mesh"
)

// commitTimeout bounds the COMMIT of a Config.Transactor, as outbox.Client.InTx bounds its own.
const commitTimeout = 30 * time.Second

// commit runs the business transaction. After an error, r.inDoubt says whether it may have committed.
func (r *run) commit(ctx context.Context) error {
	txCtx, detach, release := r.transactionContext(ctx)
	defer release()
	var tries int
	var failure error // the error of the first try
	fault("begin")
	err := r.x.tx.InTx(txCtx, func(tx pgx.Tx) error {
		// Refuse a retry. Save may have changed the aggregate's version, so a second try could overwrite another
		// writer's change.
		tries++
		if tries > 1 {
			return ErrRetried
		}
		failure = r.write(ctx, tx)
		if failure == nil {
			failure = detach()
		}
		if failure != nil {
			return failure
		}
		r.inDoubt = true
		fault("commit")
		return nil
	})
	switch {
	case tries > 1:
		err = errors.Join(ErrRetried, failure)
	case err == nil && !r.inDoubt:
		return errors.Join(errFalseSuccess, failure)
	case tries == 0 && ctx.Err() != nil && !errors.Is(err, ctx.Err()):
		err = fmt.Errorf("%w: %w", ctx.Err(), err)
	}
	fault("committed")
	if err != nil && r.inDoubt && !r.hasDurableSteps() && r.rolledBack(ctx, err) {
		r.inDoubt = false
	}
	if failure == errSaveEnded && r.x.log == nil { // only a saga log tells COMMIT from ROLLBACK
		r.inDoubt = true
	}
	return err
}

// transactionContext returns a context that follows ctx's cancellation until detach is called. A Transactor that
// commits with this context therefore still gets the result of COMMIT if the caller cancels meanwhile.
func (r *run) transactionContext(ctx context.Context) (_ context.Context, detach func() error, release func()) {
	if r.x.cfg.Transactor == nil {
		return ctx, func() error { return nil }, func() {}
	}
	detached, cancel := context.WithCancel(context.WithoutCancel(ctx))
	stop := context.AfterFunc(ctx, cancel)
	detach = func() error {
		stop()
		if ctx.Err() != nil {
			return fmt.Errorf("%w: %w", lazytx.ErrCommitNotSent, ctx.Err())
		}
		stop = time.AfterFunc(commitTimeout, cancel).Stop
		return nil
	}
	return detached, detach, func() { stop(); cancel() }
}

// write is the body of the business transaction.
func (r *run) write(ctx context.Context, tx pgx.Tx) error {
	if suffix := travel.Suffix(ctx); suffix != "" && tx != nil {
		if _, err := tx.Exec(ctx, actions.SetSuffix, string(suffix)); err != nil {
			return err
		}
	}
	switch {
	case r.loggedSteps > 0:
		if err := r.log.Decide(ctx, tx, r.header.sagaRef, r.lastCall); err != nil {
			return err
		}
		fault("decided")
	case r.request.id != "":
		if err := r.commitRequest(ctx, tx); err != nil {
			return err
		}
	}
	for _, e := range r.works {
		if err := e.save(ctx, tx); err != nil {
			return err
		}
		if hasEnded(tx) {
			return errSaveEnded
		}
	}
	for _, e := range r.works {
		r.collect(e)
	}
	if len(r.queue) > r.loggedSteps {
		return fmt.Errorf("saga: %T was required after the actions; require it in Logic", r.queue[r.loggedSteps].value)
	}
	if err := r.storeResult(ctx, tx); err != nil {
		return err
	}
	if err := r.writeEvents(ctx, tx); err != nil {
		r.x.sizeLimit.Store(nil) // drop the cached size limit, which may have been lowered
		return outboxError(err)
	}
	if r.x.cfg.Transactor != nil && !r.hasDurableSteps() && tx != nil {
		// If this fails, COMMIT fails too and reports it.
		_ = tx.QueryRow(ctx, `select pg_current_xact_id()::text`).Scan(&r.xid)
	}
	return nil
}

// hasEnded reports whether a statement has ended tx, so that each later one would commit by itself.
func hasEnded(tx pgx.Tx) bool {
	switch tx := tx.(type) {
	case nil:
		return false
	case interface{ EndedByStatement() bool }:
		return tx.EndedByStatement()
	}
	conn := tx.Conn()
	return conn != nil && conn.PgConn().TxStatus() == 'I'
}

// writeEvents writes or publishes each collected event.
func (r *run) writeEvents(ctx context.Context, tx pgx.Tx) error {
	var written, published []mesh.Event
	for _, e := range r.events {
		if e, marked := asPublished(e); marked {
			published = append(published, e)
		} else {
			written = append(written, e)
		}
	}
	if _, err := r.x.box.Write(ctx, tx, written...); err != nil {
		return err
	}
	_, err := r.x.box.Publish(ctx, tx, published...)
	return err
}

func outboxError(err error) error {
	if err != nil {
		return fmt.Errorf("saga: write the events: %w", err)
	}
	return nil
}

// rolledBack reports whether a transaction whose body succeeded is known to have rolled back.
func (r *run) rolledBack(ctx context.Context, err error) bool {
	// A Config.Transactor's error may not come from COMMIT: it may have retried, or run further statements. So ask
	// Postgres about the transaction itself.
	if r.xid != "" {
		if status := r.transactionStatus(ctx); status != "" {
			return status == "aborted"
		}
	}
	if errors.Is(err, lazytx.ErrCommitNotSent) || errors.Is(err, pgx.ErrTxCommitRollback) {
		return true
	}
	// If Postgres answers COMMIT with severity ERROR, it has rolled back, whatever the code. Class 08 and 40003 are the
	// exceptions: a proxy sends them when it loses its server.
	pg, answered := errors.AsType[*pgconn.PgError](err)
	return answered && pg.SeverityUnlocalized == "ERROR" && !strings.HasPrefix(pg.Code, "08") && pg.Code != pgerrcode.StatementCompletionUnknown
}

// transactionStatus polls pg_xact_status until the transaction has ended. Only "aborted" is conclusive: after a
// failover, another transaction may have committed under the same id. The status is empty if Postgres does not answer.
func (r *run) transactionStatus(ctx context.Context) (status string) {
	_ = r.retryQuery(ctx, func(ctx context.Context) error {
		err := r.x.tx.InTx(ctx, func(tx pgx.Tx) error {
			return tx.QueryRow(ctx, `select pg_xact_status($1::text::xid8)`, r.xid).Scan(&status)
		})
		if status == "" || status == "in progress" {
			return errors.Join(ErrOutcomeUnknown, err)
		}
		return nil
	})
	return status
}

// retryQuery retries ask until it succeeds or SettleTimeout expires, even if ctx is cancelled.
func (r *run) retryQuery(ctx context.Context, ask func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), r.x.cfg.SettleTimeout)
	defer cancel()
	for b := retry.Start(10*time.Millisecond, time.Second); ; {
		err := ask(ctx)
		if err == nil || notMigrated(err) {
			return err
		}
		b.Wait(ctx)
		if ctx.Err() != nil {
			return err
		}
	}
}
