//go:build full

package command_test

import (
	"context"
	"fmt"
	"io"
	"net/url"
	"strings"
	"testing"

	"jetmesh/saga/command"
)

func TestCommandKeepsOnlyTheHostOfAURL(t *testing.T) {
	t.Parallel()
	e := start(t)
	failure := &url.Error{Op: "Post", URL: "https://cards.example.com/refund?key=SECRET", Err: io.EOF}
	e.execute(never(),
		command.OnRaw("payment", "returns", func(context.Context, command.Delivery[[]byte]) error { return failure }),
		command.OnRaw("payment", "panics", func(context.Context, command.Delivery[[]byte]) error { panic(failure) }))
	for _, commandType := range []string{"returns", "panics"} {
		c := refund()
		c.Type = commandType
		stored := fmt.Sprintf("%+v", e.awaitStatus(e.enqueue(c).ID, command.StatusFailed))
		if !strings.Contains(stored, "https://cards.example.com/…") || strings.Contains(stored, "SECRET") {
			t.Errorf("a handler that %s an error left %s", commandType, stored)
		}
	}
}
