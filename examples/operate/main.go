// Command operate lists a consumer's failed events, and replays or skips them. It needs JETMESH_DATABASE_URL, and in
// JETMESH_NATS_URL the admin user.
package main

import (
	"context"
	"flag"
	"fmt"
	"log"
	"os"

	"github.com/jackc/pgx/v5/pgxpool"

	"jetmesh/mesh"
	"jetmesh/outbox"
)

func main() {
	consumer := flag.String("consumer", "", "whose failed events")
	do := flag.String("do", "list", "list, replay or skip")
	why := flag.String("reason", "", "kept in the failure record")
	flag.Parse()
	if *do != "list" && *do != "replay" && *do != "skip" {
		log.Fatalf("-do must be list, replay or skip, not %q", *do)
	}
	ctx := context.Background()
	db, err := pgxpool.New(ctx, os.Getenv("JETMESH_DATABASE_URL"))
	if err != nil {
		log.Fatal(err)
	}
	nc, err := mesh.Connect(os.Getenv("JETMESH_NATS_URL")) // the admin user's
	if err != nil {
		log.Fatal(err)
	}
	m, err := mesh.New(nc, mesh.Config{})
	if err != nil {
		log.Fatal(err)
	}
	op := outbox.Operator{DB: db, Mesh: m}
	act := outbox.Action{By: os.Getenv("USER"), Reason: *why, ResetRetries: true}
	for cursor := ""; ; {
		page, err := outbox.List(ctx, db, outbox.Filter{Status: outbox.StatusFailed, Consumer: *consumer}, 200, cursor)
		if err != nil {
			log.Fatal(err)
		}
		for _, row := range page.Items {
			fmt.Println(row.ID, row.Type, row.AggregateID, row.RetryCount, row.ErrorCode, row.ErrorMessage)
			switch *do {
			case "replay":
				_, err = op.Replay(ctx, row.ID, act)
			case "skip":
				_, err = op.Skip(ctx, row.ID, act)
			}
			if err != nil {
				fmt.Println("  ", err) // refused: its state has changed meanwhile, or nobody owns its consumer
			}
		}
		cursor = page.NextCursor
		if cursor == "" {
			return
		}
	}
}
