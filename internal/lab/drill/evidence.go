//go:build unix

package drill

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/lab/drill/workload"
)

// Evidence is the oracle's only input.
type Evidence struct {
	Orders  []Order          // events that the business committed
	Rows    []Row            // rows of both outboxes, without commands, copies and events of flows
	Effects map[string]int   // number of effects of transactional handlers, by event id
	Journal []workload.Entry // entries of writers and handlers; each process's entries are in time order
	Wipes   []span           // when the stream store was lost, or the time that it lost

	Failovers  []span // when Postgres lost outcomes of events
	Recoveries []span // around failovers; see [recoveries]

	Commands []Command // commands that the business committed

	Cancelled []string // ids of scheduled events that the business cancelled; they are not among Orders
	Faults    []injectedFault
	Pauses    []pause

	Publications []Publication // published events that the business committed, sorted by aggregate and number
	Ledger       []LedgerEntry // effects of subscribers, in the order in which they were written
	Joined       []Joined

	Flows FlowEvidence

	Webhooks    map[Webhook]Receipt // every webhook that the receiver saw
	HookOutages []span              // from each of Wipes until all endpoints existed again

	TapSources []string // the consumers to which the tap listens
}

// An Order is the business's own row about an event.
type Order struct {
	EventID, Key, Consumer, Aggregate string
	N                                 int64      // position of the event within its aggregate, in write order
	Round                             int        // number of outbox truncates before the event was written
	Due                               *time.Time // due time of a scheduled event; nil otherwise
}

// A Command joins the business's row for a compensation command with the command's outbox row.
type Command struct {
	ID     string
	Status string // status of the outbox row; empty if a truncate removed the row
	Ended  bool   // the outbox was told that the command has ended
}

// A Row is an event in the outbox.
type Row struct {
	EventID, Consumer, Status string
	Seq                       int64
	StreamSeq                 int64 // stream sequence of the event's message
	RetryCount                int
	Planned                   bool // another attempt is planned
	ErrorCode, DuplicateOf    string
	Attempts                  int // failed attempts in the delivery log
	CreatedAt, UpdatedAt      time.Time
}

// selectRows selects the columns of a Row. The table drill_removed keeps the same columns for truncated rows.
const selectRows = `
	select id::text as event_id, consumer, status, seq, coalesce(stream_seq, 0) as stream_seq, retry_count, next_retry_at is not null as planned,
		coalesce(error_code, '') as error_code, coalesce(duplicate_of, '') as duplicate_of,
		(select count(*) from mesh.outbox_attempt a where a.event_id = o.id and a.error_code <> '') as attempts, created_at, updated_at
	from mesh.outbox o where consumer <> 'jetmesh-commands' and consumer not like '` + workload.StallPrefix + `%'
		and consumer not like '` + workload.SubscriberPrefix + `%' and consumer not like '` + workload.FlowPrefix + `%'
		and not ` + isTapCopy

// collect reads the tables and journals. All processes must have stopped.
func (d *drill) collect(ctx context.Context) (Evidence, error) {
	e := Evidence{Effects: map[string]int{}, Wipes: d.wipes, Failovers: d.failovers, Faults: d.injected, Pauses: d.pauses}
	e.Webhooks = d.receiver.ledger
	e.HookOutages = d.hookOutages
	e.TapSources = workload.TapSources
	var err error
	if e.Orders, err = queryAll[Order](ctx, d, `
		select event_id::text, key, consumer, aggregate, n, round, due from drill_order where not cancelled order by aggregate, round, n`); err != nil {
		return e, err
	}
	cancelled, err := queryAll[struct{ EventID string }](ctx, d, `select event_id::text from drill_order where cancelled`)
	if err != nil {
		return e, err
	}
	for _, c := range cancelled {
		e.Cancelled = append(e.Cancelled, c.EventID)
	}
	if e.Rows, err = queryAll[Row](ctx, d, `select * from drill_removed union all `+selectRows); err != nil {
		return e, err
	}
	if e.Commands, err = queryAll[Command](ctx, d, `
		select command_id::text, coalesce(status, ''), coalesce(command_ended, false)
		from drill_command left join mesh.outbox on id = command_id`); err != nil {
		return e, err
	}
	effects, err := queryAll[struct {
		EventID string
		Count   int
	}](ctx, d, `select event_id::text, count(*) from drill_effect group by 1`)
	if err != nil {
		return e, err
	}
	for _, f := range effects {
		e.Effects[f.EventID] = f.Count
	}
	for _, name := range slices.Concat(writers, handlers) {
		if err := e.read(d.journal(name), name); err != nil {
			return e, fmt.Errorf("drill: %w", err)
		}
	}
	if e.Flows, err = d.collectFlows(ctx); err != nil {
		return e, err
	}
	err = d.collectTopics(ctx, &e)
	return e, err
}

func (e *Evidence) read(path, process string) error {
	f, err := os.Open(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	defer f.Close()
	return workload.ReadJournal(f, process, func(entry workload.Entry) { e.Journal = append(e.Journal, entry) })
}

// queryAll runs a query on each of checkedDBs, and scans the rows into structs by position.
func queryAll[T any](ctx context.Context, d *drill, query string, args ...any) (list []T, err error) {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Minute)
	defer cancel()
	for _, database := range checkedDBs {
		rows, _ := d.servers.pools[database].Query(ctx, query, args...) // AppendRows returns the error
		if list, err = pgx.AppendRows(list, rows, pgx.RowToStructByPos[T]); err != nil {
			return nil, fmt.Errorf("drill: read database %s: %w", database, err)
		}
	}
	return list, nil
}
