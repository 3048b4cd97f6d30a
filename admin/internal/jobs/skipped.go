package jobs

import (
	"context"
	"encoding/binary"
	"time"

	"github.com/google/uuid"

	"jetmesh/admin/client"
	"jetmesh/internal/operator"
)

// SkipsEvents reports whether the job keeps a list of its events. Only a skip can be taken back, and the lists of all
// jobs could fill the bucket.
func (j *Job) SkipsEvents() bool { return j.Kind == string(client.SkipEvents) }

// noteSkipped appends the targets that were neither refused nor left, in their order. Each takes the 16 bytes of its id,
// and a varint with the generation that the skip has given it.
func (c *Chunk) noteSkipped(targets, left []Target) {
	unchanged := map[string]bool{}
	for _, t := range left {
		unchanged[t.ID] = true
	}
	for _, r := range c.Refused {
		for _, id := range r.IDs {
			unchanged[id] = true
		}
	}
	for _, t := range targets {
		if id, err := uuid.Parse(t.ID); err == nil && !unchanged[t.ID] {
			c.Skipped = binary.AppendUvarint(append(c.Skipped, id[:]...), uint64(t.Generation+1))
		}
	}
}

// lifeOf lets a chunk that has only skipped events expire soon after its job. It allows for a day of pauses and outages.
func (j *Job) lifeOf(c *Chunk) time.Duration {
	if !c.Ended || len(c.Refused) > 0 {
		return unfinishedTTL
	}
	life := finishedTTL + 24*time.Hour
	if j.PerSecond > 0 {
		life += time.Duration(j.Total/j.PerSecond) * time.Second
	}
	return life
}

// Skipped returns the events of chunk n that a job has skipped, in their generations after the skip. There are none if
// the chunk has expired, or was stored without a list.
func (j *Runner) Skipped(ctx context.Context, doc Job, n int) (list []operator.Target, err error) {
	var chunk Chunk
	if _, _, err := j.Get(ctx, ChunkKey(Key(doc.ID), n), &chunk); err != nil {
		return nil, err
	}
	const idBytes = len(uuid.UUID{})
	for rest := chunk.Skipped; len(rest) > idBytes; {
		generation, size := binary.Uvarint(rest[idBytes:])
		if size <= 0 {
			break
		}
		list = append(list, operator.Target{ID: uuid.UUID(rest[:idBytes]).String(), Generation: int(generation)})
		rest = rest[idBytes+size:]
	}
	return list, nil
}

// StoredChunks counts the chunks that may have results. A paused job has stored a part of its next chunk.
func (j *Job) StoredChunks() int { return min(j.Next+1, j.Chunks) }
