package admin_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/admin"
	"jetmesh/admin/client"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/saga/command"
)

func stepEvent(consumer, eventType, aggregateID string) mesh.Event {
	return mesh.Event{Consumer: consumer, Type: eventType, AggregateType: "thing", AggregateID: aggregateID, Payload: []byte("1")}
}

// writes returns a handler that writes the events, and publishes those without a consumer.
func writes(events ...mesh.Event) func(context.Context, pgx.Tx, mesh.Delivery[[]byte]) error {
	return func(ctx context.Context, tx pgx.Tx, _ mesh.Delivery[[]byte]) (err error) {
		for _, e := range events {
			if e.Consumer == "" {
				_, err = outbox.New(nil).Publish(ctx, tx, e)
			} else {
				_, err = outbox.New(nil).Write(ctx, tx, e)
			}
			if err != nil {
				return err
			}
		}
		return nil
	}
}

// awaitTree waits until a tree has the given outline, in which a dot stands for one level. Siblings are sorted by name.
func (s *server) awaitTree(path string, want ...string) (tree client.TraceTree) {
	s.t.Helper()
	var got []string
	var outline func(parent string) []string
	outline = func(parent string) []string {
		var children [][]string
		for _, n := range tree.Nodes {
			if n.Parent == parent {
				name := n.Name
				if n.Depth == 0 || name == "" {
					name = string(n.Kind)
				}
				children = append(children, append([]string{strings.TrimSpace(strings.Repeat(".", n.Depth) + name + " " + n.State)}, outline(n.Id)...))
			}
		}
		slices.SortFunc(children, slices.Compare)
		return slices.Concat(children...)
	}
	defer func() {
		if !slices.Equal(got, want) {
			s.t.Logf("got\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
		}
	}()
	meshtest.Await(s.t, "the tree at "+path, func() bool {
		if r := s.ask("GET", base+path, ""); r.status == 200 {
			tree = decode[client.TraceTree](s.t, r.body)
		}
		got = outline("")
		return slices.Equal(got, want)
	})
	return tree
}

func TestTreeShowsEveryKindOfStep(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	s := serve(t, env)
	later := stepEvent("mail", "reminder.due", "R-1")
	later.NotBefore = time.Now().Add(time.Hour)
	tap := mesh.Tap("audit", outbox.Handle(outbox.New(env.Pool), mesh.RawRoute("billing", mesh.AnyType), writes(stepEvent("nobody", "order.noted", "N-1"))))
	env.Handle(tap, command.Bridge(command.Commands{Mesh: s.mesh(t)}),
		outbox.Handle(outbox.New(env.Pool), mesh.RawRoute("billing", mesh.AnyType), writes(stepEvent("", "invoice.issued", "I-1"), later)),
		outbox.Handle(outbox.New(env.Pool), mesh.Topic[[]byte]{Type: "invoice.issued", Codec: mesh.Raw}.Subscriber("ledger", mesh.FromOldest), func(ctx context.Context, tx pgx.Tx, _ mesh.Delivery[[]byte]) error {
			_, err := command.Write(ctx, outbox.New(nil), tx, command.Command{Consumer: "bank", Type: "charge", AggregateType: "card", AggregateID: "C-1", Payload: []byte("1")})
			return err
		}),
		mesh.Handle(mesh.Topic[[]byte]{Type: "invoice.issued", Codec: mesh.Raw}.Subscriber("mail", mesh.FromOldest), func(context.Context, mesh.Delivery[[]byte]) error {
			return mesh.Permanent(errors.New("secret text"))
		}))
	executor := command.NewExecutor(s.mesh(t), command.ExecutorConfig{})
	executor.Handle(command.On("bank", "charge", func(ctx context.Context, _ command.Delivery[int]) error {
		return outbox.New(env.Pool).InTx(ctx, func(_ context.Context, tx pgx.Tx) error {
			return writes(stepEvent("", "card.charged", "C-1"))(ctx, tx, mesh.Delivery[[]byte]{})
		})
	}))
	env.Run("executor", executor.Run)
	env.Relay(outbox.RelayConfig{})
	first := env.Write(stepEvent("billing", "order.placed", "O-1"))[0].Row
	want := []string{
		"request exhausted",
		".order.placed",
		"..audit-on-billing handled",
		"...order.noted",
		"....nobody pending",
		"..billing handled",
		"...invoice.issued",
		"....ledger handled",
		".....charge",
		"......bank handled",
		".......card.charged no subscribers",
		"....mail exhausted",
		"...reminder.due scheduled",
		"....mail scheduled",
	}
	tree := s.awaitTree("/trace/O-1/tree", want...)
	for _, n := range tree.Nodes {
		if n.Kind == client.TraceNodeHandler && (n.State == "handled" || n.State == "exhausted") && (n.At.IsZero() || n.TookMs <= 0) || n.State == "pending" && n.WaitedMs <= 0 {
			t.Errorf("got %+v, want the times of the step", n)
		}
	}
	for _, n := range append(tree.Nodes, client.TraceNode{RecordId: first.TraceID}) {
		if n.RecordId != "" {
			s.awaitTree("/trace/"+n.RecordId+"/tree?traceId="+first.TraceID, want...)
		}
	}
	s.awaitTree("/trace/"+strings.ToUpper(first.ID)+"/tree", want...)
	for _, n := range s.awaitTree("/trace/R-1/tree", "request scheduled", ".order.placed", "..billing handled", "...reminder.due scheduled", "....mail scheduled").Nodes {
		if n.Own != (n.Depth > 2) || n.Narrowed != (n.Depth == 0) {
			t.Errorf("got %+v; want a narrowed request, in which only the reminder's steps are own", n)
		}
	}

	viewer := "Authorization: Bearer " + s.newToken("viewer", "outbox:event:view")
	if r := s.ask("GET", base+"/trace/O-1/tree", "", viewer); r.status != 200 || strings.Contains(string(r.body), "bank") ||
		!strings.Contains(string(r.body), `"error":"secret text"`) || !strings.Contains(string(r.body), "commands: the token lacks") {
		t.Errorf("with a token for events: got %s; want 200 with the event's error and without the command, naming the permission", r)
	}
	if r := s.ask("GET", base+"/trace/unknown/tree", ""); !r.is(404, "not_found") {
		t.Errorf("got %s; want 404 not_found", r)
	}

	for _, id := range []string{"I-1", "N-1"} { // an erased event keeps its cause
		if _, err := (admin.Eraser{DB: env.Pool, Mesh: s.mesh(t), By: "ann", Reason: "asked", SkipUnfinished: true}).Erase(t.Context(), "thing", id); err != nil {
			t.Fatal(err)
		}
	}
	want[slices.Index(want, "....nobody pending")], want[slices.Index(want, "....mail exhausted")] = "....nobody skipped", "....mail skipped"
	want[0] = "request scheduled"
	s.awaitTree("/trace/O-1/tree", want...)

	// The log outlives the copies, and the events that a copy caused stay below its subscriber.
	if _, err := env.Pool.Exec(t.Context(), `delete from mesh.outbox where consumer = 'ledger'`); err != nil {
		t.Fatal(err)
	}
	want[slices.Index(want, "....ledger handled")] = "....ledger erased"
	s.awaitTree("/trace/O-1/tree", want...)
}

func (s *server) mesh(t *testing.T) *mesh.Mesh {
	m, err := mesh.New(s.env.NC, mesh.Config{Logger: s.env.Log})
	if err != nil {
		t.Fatal(err)
	}
	return m
}

func TestTreeKeepsTheCausesOfTooManyEvents(t *testing.T) {
	t.Parallel()
	shop, billing := twoOutboxes(t)
	first := shop.env.Write(stepEvent("importer", "file.uploaded", "F-1"))[0].Row
	write := func(s *server, eventType, cause string, n int) (id string) {
		const query = `select max(mesh.write('mail', $1, 'thing', $1, '1'::text, trace_id => $2, tracestate => 'jetmesh=' || $3) ->> 'id') from generate_series(1, $4)`
		if err := s.env.Pool.QueryRow(t.Context(), query, eventType, first.TraceID, cause, n).Scan(&id); err != nil {
			t.Fatal(err)
		}
		return id
	}
	write(shop, "row.read", write(shop, "file.opened", first.ID, 1), 250)
	write(billing, "file.billed", first.ID, 1)
	want := slices.Concat([]string{"request pending", ".file.uploaded", "..importer pending", "...file.billed", "....mail pending", "...file.opened", "....mail pending"},
		slices.Repeat([]string{".....row.read", "......mail pending"}, 200))
	tree := shop.awaitTree("/trace/"+first.TraceID+"/tree?outbox=*", want...)
	if note := "events beyond 200 of one request (in " + tree.Nodes[1].Outbox + ")"; !slices.Contains(tree.Incomplete, note) || tree.Nodes[1].Matches {
		t.Errorf("got incomplete %q and the first step %+v; want %q, and a step that is not marked as asked for", tree.Incomplete, tree.Nodes[1], note)
	}
}
