package command

import (
	"context"
	"fmt"
	"slices"

	"jetmesh/internal/engine"
	"jetmesh/internal/engine/action"
	"jetmesh/internal/engine/marks"
	"jetmesh/internal/message/lineage"
	"jetmesh/mesh"
)

// A clashError has the key of a command that an outbox has used again, after it lost or purged the first one.
type clashError string

func (clashError) ErrorCode() string { return action.CodeClash }

func (key clashError) Error() string {
	return fmt.Sprintf("an earlier command has had this idempotency key, with another payload: replay this event to enqueue its command, or skip it (key %q)", string(key))
}

// checkClash refuses to drop a command of an outbox that has written another action under the key; see package action.
func checkClash(ctx context.Context, m *mesh.Mesh, outbox string, cmd, stored *Command) error {
	cause, _ := lineage.Split(cmd.TraceState)
	earlier, _ := lineage.Split(stored.TraceState)
	writtenAgain := cause.ID != "" && cause.Lasting() == earlier.Lasting()
	if outbox == "" || writtenAgain || !cmd.differs(stored) || stored.ContentType == mesh.ErasedContentType || len(stored.Outboxes) == 0 {
		return nil
	}
	if first := stored.Outboxes[0]; first != outbox {
		rewinds, err := marks.In(engine.Of(m).Registry.Checkpoints.Bucket, m.Now).Rewinds(ctx)
		if err != nil || !slices.Contains(rewinds.Former(outbox), first) {
			return err
		}
	}
	return mesh.Permanent(clashError(cmd.IdempotencyKey))
}
