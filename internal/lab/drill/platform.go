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

// checkBooks waits until the platform's events and sagas have settled, and adds a finding for each error in its books.
func (d *drill) checkBooks(ctx context.Context) error {
	db, err := pgxpool.New(ctx, d.servers.postgres.URL(platformDB))
	if err != nil {
		return err
	}
	defer db.Close()
	for fewest, since := 0, time.Now(); ; retry.Sleep(ctx, 250*time.Millisecond) {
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
		if waiting < fewest || fewest == 0 {
			fewest = waiting
			since = time.Now()
		}
		if waiting > 0 && time.Since(since) < settleIdleTimeout {
			continue
		}
		d.logf("the platform's books hold %d events", events)
		if waiting > 0 {
			d.addFinding(Finding{Rule: "books", Text: fmt.Sprintf("%d events and sagas of the platform do not settle", waiting)})
		}
		if events == 0 {
			d.addFinding(Finding{Rule: "books", Text: "nothing happened on the platform"})
		}
		for _, fault := range books.Faults {
			d.addFinding(Finding{Rule: "books", Text: fault})
		}
		return nil
	}
}
