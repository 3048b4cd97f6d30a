package flowstore

import (
	"cmp"
	"context"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"

	"jetmesh/internal/flows/flowstate"
	"jetmesh/internal/pg/anydriver"
	"jetmesh/mesh"
)

// MaxWaiting is the maximum number of flows that [Store.StepCounts] counts. It takes those that have waited longest.
const MaxWaiting = 100_000

const whereWaiting = `state in ('running', 'undoing', 'dead') and since <= now() - $1::interval and `

// Waiting is like [Store.List], but lists the unfinished flows that have waited for atLeast or longer, the longest wait
// first.
func (s Store) Waiting(ctx context.Context, f Filter, atLeast time.Duration, limit int, cursor string) (page []Row, next string, err error) {
	if err := checkLimit(limit); err != nil {
		return nil, "", err
	}
	number, id, _ := strings.Cut(cursor, "_")
	micros, err := strconv.ParseInt(number, 10, 54)
	if cursor == "" {
		id = uuid.Nil.String()
	} else if err != nil || micros < 0 || !isUUID(id) {
		return nil, "", errCursor
	}
	where, args := f.where(atLeast, time.UnixMicro(micros), id, limit+1)
	statement := `select since, ` + listColumns + `'null', 'null' from {{schema}}.flow f where ` + whereWaiting + where + `
		and (since, f.id) > ($2, $3::uuid) order by since, f.id limit $4`
	var since time.Time
	err = s.db().Query(ctx, s.schema().SQL(statement), args, func(scan anydriver.Scanner) error {
		if len(page) == limit {
			next = fmt.Sprintf("%d_%s", since.UnixMicro(), page[limit-1].ID)
			return nil
		}
		r, err := scanRow(func(into ...any) error { return scan(append([]any{&since}, into...)...) })
		r.Data = nil
		page = append(page, r)
		return err
	})
	return page, next, Explain("list waiting flows", err)
}

var errCursor = &mesh.FieldError{Field: "cursor", Reason: "is not from a page of flows"}

// A StepCount is the number of flows that wait at one step.
type StepCount struct {
	Definition string
	State      flowstate.State
	Step       string
	Flows      int64
	Since      time.Time // when the longest of these waits began
}

// StepCounts counts the flows of [Store.Waiting] by step, the longest wait first.
func (s Store) StepCounts(ctx context.Context, f Filter, atLeast time.Duration) ([]StepCount, error) {
	where, args := f.where(atLeast, MaxWaiting)
	return query(ctx, s, pgx.RowToStructByPos[StepCount], `select definition, state, step, count(*), min(since) from (
		select definition, state, step, since from {{schema}}.flow where `+whereWaiting+where+` order by since limit $2) f
		group by 1, 2, 3 order by 5, 1, 2, 3 limit 1000`, args...)
}

// EachOpenFlow calls do for up to limit unfinished flows of a definition, the longest wait first. It skips erased
// flows. The flows have their Data, but no History.
func (s Store) EachOpenFlow(ctx context.Context, definition string, limit int, do func(*flowstate.Flow)) error {
	where, args := Filter{Definition: cmp.Or(definition, " ")}.where(-time.Hour, limit)
	statement := `select ` + listColumns + `data::text, 'null' from {{schema}}.flow where ` + whereWaiting + where + ` order by since limit $2`
	return Explain("read the data of open flows", s.db().Query(ctx, s.schema().SQL(statement), args, func(scan anydriver.Scanner) error {
		r, err := scanRow(scan)
		if err == nil && !r.Erased {
			do(&r.Flow)
		}
		return err
	}))
}

// EachOpenFlowUsing calls do for up to limit unfinished flows whose steps may use one of the event types. It skips
// erased flows. The flows have no Data or History.
func (s Store) EachOpenFlowUsing(ctx context.Context, eventTypes []string, limit int, do func(*flowstate.Flow)) error {
	var patterns []string
	for _, t := range eventTypes {
		patterns = append(patterns, regexp.QuoteMeta(t))
	}
	const statement = `select ` + listColumns + `'null', 'null' from {{schema}}.flow
		where state in ('running', 'undoing', 'dead') and progress::text ~ $1 limit $2`
	args := []any{`"(` + strings.Join(patterns, "|") + `)"`, limit}
	return Explain("read the steps of open flows", s.db().Query(ctx, s.schema().SQL(statement), args, func(scan anydriver.Scanner) error {
		r, err := scanRow(scan)
		if err == nil && !r.Erased {
			do(&r.Flow)
		}
		return err
	}))
}
