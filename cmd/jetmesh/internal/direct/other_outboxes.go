package direct

import (
	"context"
	"fmt"
	"io"
	"strings"

	"jetmesh/cmd/jetmesh/internal/operate"
	"jetmesh/internal/operator"
	"jetmesh/internal/upkeep"
)

// otherOutboxes returns the names of the outboxes that a command on one database leaves out.
func otherOutboxes(ctx context.Context, op operator.Operator) ([]string, error) {
	own, err := op.Schema.Sources(ctx, op.DB)
	if err != nil {
		return nil, err
	}
	return upkeep.OtherOutboxes(ctx, op.Mesh, own.Owns)
}

// nameOtherOutboxes tells of the outboxes that a command on one database has left out, and how to reach them.
func nameOtherOutboxes(ctx context.Context, w io.Writer, op operator.Operator, remedy string) {
	others, err := otherOutboxes(ctx, op)
	if err != nil {
		fmt.Fprintf(w, "This covers one outbox, and the mesh may have others. %s\n", remedy)
	} else if len(others) > 0 {
		_ = printLines(w, operate.Printable("Other outboxes are not covered: "+strings.Join(others, ", ")+". "+remedy)) // it is only a hint
	}
}
