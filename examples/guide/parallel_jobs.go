package guide

import (
	"context"
	"errors"

	"github.com/jackc/pgx/v5"

	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/saga/flow"
)

const JobTables = `
	create table jobs (id text primary key, caller jsonb not null, remaining int not null);
	create table items (job text references jobs on delete cascade, id text, ok boolean, primary key (job, id))`

// An Outcome is the reply to the step that waits.
type Outcome struct{ Failed []string }

var JobEnded = mesh.Route[string]{Consumer: "jobs", Type: "job.ended", AggregateType: "job"}

func openJob(ctx context.Context, box outbox.Client[pgx.Tx], tx pgx.Tx, caller flow.Caller, items []string) error {
	_, err := tx.Exec(ctx, `with job as (insert into jobs values ($1, $2, $3))
		insert into items select $1, unnest($4::text[])`, caller.Key, caller, len(items), items)
	if err != nil || len(items) > 0 {
		return err
	}
	return writeOnce(ctx, box, tx, JobEnded.New(caller.Key, caller.Key))
}

// endItem counts an item down. Only the first call for an item counts.
func endItem(ctx context.Context, box outbox.Client[pgx.Tx], tx pgx.Tx, job, item string, ok bool) error {
	tag, err := tx.Exec(ctx, `update items set ok = $3 where job = $1 and id = $2 and ok is null`, job, item, ok)
	if err != nil || tag.RowsAffected() == 0 {
		return err
	}
	var remaining int
	err = tx.QueryRow(ctx, `update jobs set remaining = remaining - 1 where id = $1
		returning remaining`, job).Scan(&remaining)
	if err != nil || remaining > 0 {
		return err
	}
	return writeOnce(ctx, box, tx, JobEnded.New(job, job))
}

func AnswerJobs(box outbox.Client[pgx.Tx]) mesh.Subscription {
	return outbox.Handle(box, JobEnded, func(ctx context.Context, tx pgx.Tx, d mesh.Delivery[string]) error {
		var caller flow.Caller
		var outcome Outcome
		err := tx.QueryRow(ctx, `select caller, array(select id from items where job = $1 and not ok order by id)
			from jobs where id = $1`, d.Data).Scan(&caller, &outcome.Failed)
		if err != nil {
			return err
		}
		err = flow.Answer(ctx, box, tx, caller, outcome)
		if errors.Is(err, flow.ErrTooLate) {
			return nil // the step was undone, and this transaction has changed nothing
		}
		return err
	})
}

// writeOnce writes an event that happens once for its aggregate.
func writeOnce(ctx context.Context, box outbox.Client[pgx.Tx], tx pgx.Tx, e mesh.Event) error {
	e.IdempotencyKey = mesh.Keyf("%s:%s", e.Type, e.AggregateID)
	_, err := box.Write(ctx, tx, e)
	return err
}
