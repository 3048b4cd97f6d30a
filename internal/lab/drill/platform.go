//go:build unix

package drill

import (
	"context"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"

	"jetmesh/examples/platform/demo"
	"jetmesh/internal/retry"
)

// checkBooks waits until nothing is under way on the platform, and notes where its books do not balance.
func (d *drill) checkBooks(ctx context.Context) error {
	db, err := pgxpool.New(ctx, d.servers.postgres.URL(platformDB))
	if err != nil {
		return err
	}
	defer db.Close()
	for least, since := 0, time.Now(); ; retry.Sleep(ctx, 250*time.Millisecond) {
		var sagas int
		err := db.QueryRow(ctx, `select count(*) from mesh.saga where outcome in ('running', 'aborting')`).Scan(&sagas)
		if err != nil {
			return err
		}
		books, err := demo.Check(ctx, db)
		if err != nil {
			return err
		}
		events, waiting := int64(0), sagas
		for _, l := range books.Lines {
			events += l.Written
			waiting += int(l.Waiting)
		}
		if waiting < least || least == 0 {
			least, since = waiting, time.Now()
		}
		if waiting > 0 && time.Since(since) < settlePatience {
			continue
		}
		d.say("the platform's books hold %d events", events)
		if waiting > 0 {
			d.note(Finding{Rule: "books", Text: fmt.Sprintf("%d events and sagas of the platform do not settle", waiting)})
		}
		if events == 0 {
			d.note(Finding{Rule: "books", Text: "nothing happened on the platform"})
		}
		for _, fault := range books.Faults {
			d.note(Finding{Rule: "books", Text: fault})
		}
		return nil
	}
}
