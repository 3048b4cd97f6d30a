package command

import (
	"context"
	"fmt"

	"jetmesh/internal/engine/action"
	"jetmesh/internal/engine/lineage"
	"jetmesh/internal/engine/marks"
	"jetmesh/internal/private/meshaccess"
	"jetmesh/mesh"
)

// A clashError has the key of a command that an outbox has used again after it lost the first one.
type clashError string

func (clashError) ErrorCode() string { return action.CodeClash }

func (key clashError) Error() string {
	return fmt.Sprintf("a lost command has had this idempotency key, with another payload: enqueue this one under a new key, and skip this event (key %q)", string(key))
}

// checkClash refuses to drop a command that differs from the stored one, if its outbox may have lost that.
func checkClash(ctx context.Context, m *mesh.Mesh, outbox string, cmd, stored *Command) error {
	cause, _ := lineage.Split(cmd.TraceState)
	earlier, _ := lineage.Split(stored.TraceState)
	if cause.ID != "" && cause.Lasting() == earlier.Lasting() { // a handler has written it again
		return nil
	}
	rewinds, err := marks.In(meshaccess.Engine(m).Registry.Checkpoints.Bucket, m.Now).Rewinds(ctx)
	if err != nil || !rewinds.Outboxes[outbox].MayHaveLost(stored.CreatedAt, stored.CreatedAt) {
		return err
	}
	return mesh.Permanent(clashError(cmd.IdempotencyKey))
}
