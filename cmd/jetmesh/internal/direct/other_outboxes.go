package direct

import (
	"context"
	"fmt"
	"io"
	"strings"

	"jetmesh/cmd/jetmesh/internal/operate"
	"jetmesh/internal/upkeep"
	"jetmesh/outbox"
)

// nameOtherOutboxes tells of the outboxes that a command on one database has left out, and how to reach them.
func nameOtherOutboxes(ctx context.Context, w io.Writer, op outbox.Operator, remedy string) {
	own, err := op.Schema.Sources(ctx, op.DB)
	var others []string
	if err == nil {
		others, err = upkeep.OtherOutboxes(ctx, op.Mesh, own.Owns)
	}
	if err != nil {
		fmt.Fprintf(w, "This covers one outbox, and the mesh may have others. %s\n", remedy)
	} else if len(others) > 0 {
		_ = printLines(w, operate.Printable("Other outboxes are not covered: "+strings.Join(others, ", ")+". "+remedy)) // it is only a hint
	}
}
