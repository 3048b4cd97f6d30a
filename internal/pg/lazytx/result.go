package lazytx

import (
	"errors"

	"github.com/jackc/pgx/v5"
)

// A firstResult is the result of the statement that shared a batch with BEGIN. It closes the batch whenever pgx would
// free the connection after a single statement.
type firstResult struct {
	results        pgx.BatchResults // the open batch; nil once closed
	simpleProtocol bool
	notExecuted    bool
	err            error
}

func (f *firstResult) finish(err error) error {
	if f.results == nil {
		return f.err
	}
	if closing := f.results.Close(); closing != nil && (err == nil || errors.Is(err, pgx.ErrNoRows)) {
		err = closing
	}
	if f.simpleProtocol {
		correctPosition(err)
	}
	f.results = nil
	f.err = err
	return err
}

func (f *firstResult) query() (pgx.Rows, error) {
	rows, err := f.results.Query()
	if err != nil {
		err = f.finish(err)
		// In the extended protocol pgx reports a failed execution only through Rows.Err.
		if !f.simpleProtocol && !f.notExecuted {
			err = nil
		}
		return rows, err
	}
	return &firstRows{rows, f}, nil
}

func (f *firstResult) queryRow() pgx.Row { return firstRow{f.results.QueryRow(), f} }

type firstRow struct {
	row   pgx.Row
	first *firstResult
}

func (r firstRow) Scan(dest ...any) error {
	err := r.row.Scan(dest...)
	if r.first.results == nil { // the row was already scanned
		return err
	}
	return r.first.finish(err)
}

type firstRows struct {
	pgx.Rows
	first *firstResult
}

func (r *firstRows) Next() bool {
	if r.Rows.Next() {
		return true
	}
	r.Close()
	return false
}

func (r *firstRows) Scan(dest ...any) error {
	defer r.closeIfFailed()
	return r.Rows.Scan(dest...)
}

func (r *firstRows) Values() ([]any, error) {
	defer r.closeIfFailed()
	return r.Rows.Values()
}

func (r *firstRows) closeIfFailed() {
	if r.Rows.Err() != nil {
		r.Close()
	}
}

func (r *firstRows) Close() {
	r.Rows.Close()
	_ = r.first.finish(r.Rows.Err())
}

func (r *firstRows) Err() error {
	if r.first.err != nil {
		return r.first.err
	}
	return r.Rows.Err()
}
