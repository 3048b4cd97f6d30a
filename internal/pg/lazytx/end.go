package lazytx

import (
	"context"

	"github.com/jackc/pgx/v5"
)

// AfterCommit sets statements to run after COMMIT in the same round trip, in their own transaction. Their errors are
// ignored. Commit waits for them, so they must set their own timeout.
func (tx *Tx) AfterCommit(sql string) { tx.afterCommit = sql }

// EndedByStatement reports whether the caller has sent COMMIT or ROLLBACK as SQL.
func (tx *Tx) EndedByStatement() bool {
	return !tx.closed() && tx.begun && tx.conn.PgConn().TxStatus() == 'I'
}

// Commit implements [pgx.Tx].
func (tx *Tx) Commit(ctx context.Context) error {
	return tx.end(ctx, "release savepoint ", tx.commit)
}

// Rollback implements [pgx.Tx].
func (tx *Tx) Rollback(ctx context.Context) error {
	return tx.end(ctx, "rollback to savepoint ", tx.rollback)
}

func (tx *Tx) end(ctx context.Context, endSavepoint string, endTransaction func(context.Context) error) error {
	if tx.closed() {
		return pgx.ErrTxClosed
	}
	if tx.savepoint != "" {
		tx.released = true
		_, err := tx.conn.Exec(ctx, endSavepoint+tx.savepoint)
		return err
	}
	tx.ended = true
	if tx.pooled != nil {
		defer tx.pooled.Release()
	}
	if !tx.begun && !tx.conn.IsClosed() {
		return nil // no statement ran
	}
	err := endTransaction(ctx)
	if pg := tx.conn.PgConn(); pg.IsBusy() || pg.TxStatus() != 'I' {
		_ = tx.conn.Close(ctx)
	}
	return err
}

func (s *session) commit(ctx context.Context) error {
	if s.native != nil {
		err := s.native.Commit(ctx)
		if err == nil && s.afterCommit != "" {
			_, _ = s.conn.Exec(ctx, s.afterCommit)
		}
		return err
	}
	sql := "commit"
	if s.afterCommit != "" && s.conn.PgConn().TxStatus() != 'E' {
		sql += "; " + s.afterCommit
	}
	ctx = s.traceStart(ctx, "commit")
	// Only COMMIT's own tag shows the outcome. pgx's Exec would return the tag or the error of a later statement.
	tag, _, err := s.sendText(ctx, sql)
	if tag.String() != "" {
		err = nil
	}
	s.traceEnd(ctx, tag, err)
	if tag.String() == "ROLLBACK" {
		return pgx.ErrTxCommitRollback
	}
	return err
}

func (s *session) rollback(ctx context.Context) error {
	if s.native != nil {
		return s.native.Rollback(ctx)
	}
	_, err := s.conn.Exec(ctx, "rollback")
	return err
}
