// Package books compares what the platform's tables say with what its handlers did. [Keep] has each handler note what it handles, in the
// transaction of its effects; [Check] counts, while everything runs.
package books

import (
	"context"
	_ "embed"
	"fmt"
	"io"
	"strings"
	"text/tabwriter"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"jetmesh/examples/platform"
	"jetmesh/examples/platform/blog"
	"jetmesh/examples/platform/forum"
	"jetmesh/examples/platform/mall"
	"jetmesh/mesh"
)

// Tables is the migration. It may run again.
//
//go:embed tables.sql
var Tables string

//go:embed events.sql
var events string

//go:embed faults.sql
var faults string

// Keep adds a listener to each domain. Call it before [platform.Platform.Run].
func Keep(p *platform.Platform) {
	p.Mall.OnOrder = append(p.Mall.OnOrder, func(ctx context.Context, tx pgx.Tx, e mall.OrderStatusChanged) error {
		return note(ctx, tx, "mall-order-status", change(e.OrderID, e.Version))
	})
	p.Mall.OnAfterSale = append(p.Mall.OnAfterSale, func(ctx context.Context, tx pgx.Tx, e mall.AfterSaleStatusChanged) error {
		return note(ctx, tx, "mall-after-sale-status", change(e.AfterSaleID, e.Version))
	})
	p.Blog.OnArticle = append(p.Blog.OnArticle, func(ctx context.Context, tx pgx.Tx, e blog.ArticleStatusChanged) error {
		return note(ctx, tx, "blog-article-status", change(e.ArticleID, e.Version))
	})
	p.Forum.OnReport = append(p.Forum.OnReport, func(ctx context.Context, tx pgx.Tx, e forum.ReportStatusChanged) error {
		return note(ctx, tx, "forum-report-status", change(e.ReportID, e.Version))
	})
	p.Audit.OnEvent = append(p.Audit.OnEvent, func(ctx context.Context, tx pgx.Tx, e mesh.Event) error {
		// A subscriber's copy has the consumer before the published key.
		return note(ctx, tx, e.Consumer, strings.TrimPrefix(e.IdempotencyKey, e.Consumer+":"))
	})
}

func change(id string, version int64) string { return fmt.Sprintf("%s:v%d", id, version) }

func note(ctx context.Context, tx pgx.Tx, consumer, fact string) error {
	_, err := tx.Exec(ctx, `insert into books.entry (consumer, fact) values ($1, $2)`, consumer, fact)
	return err
}

// A Line is about the events of one consumer. Written is how many changes the business's own tables hold: as many events there must have been.
// Each is counted in one of the other fields.
type Line struct {
	Consumer                                   string
	Written, Handled, Waiting, Failed, Skipped int64
	Lost                                       int64 // neither handled nor in the outbox or the log
	Twice                                      int64 // handled with more than one effect
	Unwritten                                  int64 // handled, but never written
}

// A Report says whether the books balance: they do if there are no faults.
type Report struct {
	Lines  []Line
	Faults []string
}

// Check reads everything in one snapshot. More queries may find more faults: each row is a sentence.
func Check(ctx context.Context, db *pgxpool.Pool, more ...string) (r Report, err error) {
	err = pgx.BeginTxFunc(ctx, db, pgx.TxOptions{IsoLevel: pgx.RepeatableRead, AccessMode: pgx.ReadOnly}, func(tx pgx.Tx) error {
		// The planner overestimates these queries, and compiling them takes far longer than running them.
		if _, err := tx.Exec(ctx, `set local jit = off`); err != nil {
			return fmt.Errorf("books: turn off JIT: %w", err)
		}
		rows, _ := tx.Query(ctx, events)
		if r.Lines, err = pgx.CollectRows(rows, pgx.RowToStructByPos[Line]); err != nil {
			return fmt.Errorf("books: count events: %w", err)
		}
		for _, query := range append([]string{faults}, more...) {
			rows, _ = tx.Query(ctx, query)
			found, err := pgx.CollectRows(rows, pgx.RowTo[string])
			if err != nil {
				return fmt.Errorf("books: look for faults: %w", err)
			}
			r.Faults = append(r.Faults, found...)
		}
		return nil
	})
	for _, l := range r.Lines {
		if l.Lost != 0 || l.Twice != 0 || l.Unwritten != 0 {
			r.Faults = append(r.Faults, fmt.Sprintf("%s: %d events lost, %d handled more than once, %d handled that nobody wrote", l.Consumer, l.Lost, l.Twice, l.Unwritten))
		}
	}
	return r, err
}

// Err is nil if the books balance.
func (r Report) Err() error {
	if len(r.Faults) == 0 {
		return nil
	}
	return fmt.Errorf("the books do not balance: %s", strings.Join(r.Faults, "; "))
}

// Print writes a table of all lines, and a sentence.
func (r Report) Print(w io.Writer) {
	t := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	fmt.Fprintln(t, "EVENTS OF\tWRITTEN\tHANDLED\tWAITING\tFAILED\tSKIPPED")
	for _, l := range r.Lines {
		fmt.Fprintf(t, "%s\t%d\t%d\t%d\t%d\t%d\n", l.Consumer, l.Written, l.Handled, l.Waiting, l.Failed, l.Skipped)
	}
	t.Flush()
	if r.Err() == nil {
		fmt.Fprintln(w, "The books balance.")
	}
}
