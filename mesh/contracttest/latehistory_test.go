package contracttest_test

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"jetmesh/mesh"
	"jetmesh/mesh/contracttest"
)

// loggedTest keeps the lines of Log.
type loggedTest struct {
	testing.TB
	lines strings.Builder
}

func (t *loggedTest) Log(args ...any) { fmt.Fprintln(&t.lines, args...) }

func TestTopicAddedToAnOrderedSubscriberIsWarnedOf(t *testing.T) {
	cancelled := mesh.Topic[order]{Type: "order.cancelled", AggregateType: "order"}
	moved := mesh.Topic[order]{Type: "order.moved", AggregateType: "order"}
	invoiced := mesh.Topic[order]{Type: "invoice.sent", AggregateType: "invoice"}
	handle := func(context.Context, mesh.Delivery[order]) error { return nil }
	for name, c := range map[string]struct {
		ordered, warns bool
		added          mesh.Route[order]
	}{
		"with its history":       {true, true, moved.Subscriber("view", mesh.FromOldest)},
		"from now":               {true, false, moved.Subscriber("view", mesh.FromNow)},
		"unordered":              {false, false, moved.Subscriber("view", mesh.FromOldest)},
		"another subscriber":     {true, false, moved.Subscriber("search", mesh.FromOldest)},
		"another aggregate type": {true, false, invoiced.Subscriber("view", mesh.FromOldest)},
	} {
		first := mesh.Handle(cancelled.Subscriber("view", mesh.FromOldest), handle)
		first.Unordered = !c.ordered
		s := writes(cancelled, moved, invoiced)
		s.Handles = []mesh.Subscription{first}
		path := commit(t, s)
		s.Handles = append(s.Handles, mesh.Handle(c.added, handle))
		logged := &loggedTest{TB: t}
		contracttest.Check(logged, path, s)
		if got := logged.lines.String(); strings.Contains(got, "view is ordered") != c.warns {
			t.Errorf("%s: the log has %q", name, got)
		}
	}
}
