package snapshot

import (
	"context"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/diagnose/topicwatch"
	"jetmesh/internal/pg/readcommitted"
)

// topicsInterval is the minimum time between reads of the subscribers, which take one request each.
const topicsInterval = 15 * time.Second

// TopicPatience is how long published events may wait for the relay before the overview says so.
const TopicPatience = 30 * time.Second

// topics is the state of the mesh's subscribers.
type topics struct {
	readAt time.Time
	Mesh   *topicwatch.Mesh // nil until the subscribers have been read
	err    error            // of the latest read

	Unwritten map[topicwatch.Route]bool // see [topicwatch.Mesh.ReadUnwritten]
}

func (c *Cache) readByIndex(ctx context.Context, read func(pgx.Tx) error) error {
	return pgx.BeginTxFunc(ctx, c.deps.DB, readcommitted.ReadOnly, func(tx pgx.Tx) error {
		if _, err := tx.Exec(ctx, useIndexes); err != nil {
			return err
		}
		return read(tx)
	})
}

func (c *Cache) readTopicLog(ctx context.Context, tx sharedTx, snap *Snapshot) error {
	if _, err := tx.Exec(ctx, useIndexes); err != nil {
		return err
	}
	return storeOnSuccess(&snap.TopicLog)(topicwatch.ReadLog(ctx, tx, c.deps.Schema))
}

// readTopics keeps the previous result after an error; the other queries tell whether NATS is down.
func (c *Cache) readTopics(ctx context.Context, snap *Snapshot) {
	// Only a fresh report can tell a failing relay from one that has just taken over.
	stall, _ := snap.TopicLog.Stall(snap.Topics.Mesh, TopicPatience)
	blamesRelay := stall.Reason == topicwatch.RelayFailing
	if time.Since(snap.Topics.readAt) < topicsInterval && !blamesRelay && snap.Topics.err == nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, QueryTimeout)
	defer cancel()
	snap.Topics.readAt = time.Now()
	defer c.readUsedRules(ctx, snap) // as seldom as the subscribers
	snap.Topics.err = storeOnSuccess(&snap.Topics.Mesh)(topicwatch.ReadMesh(ctx, c.deps.Mesh))
	if snap.Topics.err != nil {
		return
	}
	unwritten, err := snap.Topics.Mesh.ReadUnwritten(ctx, c.readByIndex, c.deps.Schema, snap.Processes)
	if err == nil { // the other queries tell whether Postgres is down
		snap.Topics.Unwritten = unwritten
	}
}
