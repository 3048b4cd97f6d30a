//go:build full

package outboxtest_test

import (
	"context"
	"encoding"
	"encoding/xml"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/engine"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/outbox/outboxtest"
	"jetmesh/saga"
	"jetmesh/saga/sagatest"
)

// A note resembles a protobuf message: it is used by pointer, through an interface, and is empty when it is zero.
type note struct{ text string }

func (n *note) MarshalBinary() ([]byte, error) {
	if n.text == "" {
		return nil, nil
	}
	return []byte("\x00\xff" + n.text), nil
}

func (n *note) UnmarshalBinary(b []byte) error {
	text, found := strings.CutPrefix(string(b), "\x00\xff")
	n.text = text
	if !found && len(b) > 0 {
		return errors.New("no prefix")
	}
	return nil
}

type message interface {
	encoding.BinaryMarshaler
	encoding.BinaryUnmarshaler
}

var (
	binary = mesh.NewCodec("application/x-note", message.MarshalBinary, func(b []byte, m message) error { return m.UnmarshalBinary(b) })
	noted  = mesh.Topic[*note]{Type: "noted", AggregateType: "order", Codec: binary}
)

type notebook struct{ saga.AggregateRoot }

func TestCodecCarriesPayloadsFromEveryWriterToEveryHandler(t *testing.T) {
	t.Parallel()
	env := outboxtest.New(t, outboxtest.Config{})
	seen := make(chan string, 16)
	see := func(_ context.Context, d mesh.Delivery[*note]) error {
		seen <- d.Subscription + ":" + d.Data.text
		return nil
	}
	seeOnce := func(ctx context.Context, _ pgx.Tx, d mesh.Delivery[*note]) error { return see(ctx, d) }
	env.Handle(outbox.Handle(outbox.New(env.Pool), noted.Subscriber("a", mesh.FromOldest), seeOnce), mesh.Handle(noted.Subscriber("b", mesh.FromOldest), see),
		outbox.Handle(outbox.New(env.Pool), noted.For("c"), seeOnce), mesh.Handle(noted.For("d"), see))
	outboxtest.Publish(env, noted, "O-1", &note{"published"})
	outboxtest.Publish(env, noted, "O-2", &note{})
	for consumer, text := range map[string]string{"c": "written", "d": ""} {
		env.Write(noted.For(consumer).New("O-3", &note{text}))
	}
	sagas := sagatest.New(t, env, saga.Config{Service: "shop", Registry: new(saga.Registry)})
	if err := saga.Execute(t.Context(), sagas.Executor, saga.Work[*notebook]{
		Aggregate: new(notebook),
		Logic: func(_ context.Context, n *notebook) error {
			return saga.Publish(&n.AggregateRoot, noted, "O-4", &note{"raised"})
		},
		Save: func(context.Context, pgx.Tx, *notebook) error { return nil },
	}); err != nil {
		t.Fatal(err)
	}
	env.Settle()
	var got []string
	for len(seen) > 0 {
		got = append(got, <-seen)
	}
	slices.Sort(got)
	if want := []string{"a:", "a:published", "a:raised", "b:", "b:published", "b:raised", "c:written", "d:"}; !slices.Equal(got, want) {
		t.Errorf("handlers got %q, want %q", got, want)
	}
	row := env.RequirePublished(3, noted.Type)[0]
	if got := outboxtest.Decode(env, noted, row).text; got != "published" || row.ContentType != "application/x-note" {
		t.Errorf("got %q as %s, want published as application/x-note", got, row.ContentType)
	}
}

func TestAnotherContentTypeIsADeadLetterThatNamesBoth(t *testing.T) {
	t.Parallel()
	env := outboxtest.New(t, outboxtest.Config{})
	accept := func(context.Context, mesh.Delivery[*note]) error { return nil }
	upcast := mesh.Handle(noted.For("upcast"), accept)
	upcast.Payloads.Upcast = func(_ string, b []byte) ([]byte, error) { return append([]byte("\x00\xff"), b...), nil }
	env.Handle(mesh.Handle(noted.For("codec"), accept), mesh.Handle(mesh.Topic[*note]{Type: noted.Type}.For("json"), accept), mesh.Handle(mesh.Route[*note]{Consumer: "on", Type: noted.Type}, accept), upcast)
	for i, c := range []struct{ consumer, contentType, payload, want string }{
		{"codec", "", "{}", "content type is application/json, but the topic's codec reads application/x-note"},
		{"codec", "application/x-note", "x", "no prefix"},
		{"codec", "Application/X-Note; v=2", "\x00\xffx", ""},
		{"json", "application/x-note", "{}", "content type is application/x-note, but the handler reads application/json"},
		{"on", "application/x-note", "\x00\xffx", "content type is application/x-note, but the handler reads application/json"},
		{"on", "text/plain", "{}", ""},
		{"upcast", "application/x-note", "x", ""},
	} {
		id := env.Write(mesh.Event{Consumer: c.consumer, Type: noted.Type, AggregateType: "order", AggregateID: fmt.Sprint(i), ContentType: c.contentType, Payload: []byte(c.payload)})
		env.Settle()
		if c.want == "" {
			env.RequireHandled(id)
		} else if row := env.RequireExhausted(id, c.want); row.ErrorCode != mesh.CodeUndecodable || row.RetryCount != 1 {
			t.Errorf("%+v: got %s after %d attempts, want undecodable after one", c, row.ErrorCode, row.RetryCount)
		}
	}
}

func TestMistakesWithACodecAreNamed(t *testing.T) {
	t.Parallel()
	env := outboxtest.New(t, outboxtest.Config{})
	start := func(s mesh.Subscription) error {
		m, err := mesh.New(env.Mesh.Conn(), mesh.Config{Logger: env.Logger})
		if err != nil {
			t.Fatal(err)
		}
		m.Handle(s)
		return engine.Of(m).Run(t.Context())
	}
	encode := func(c *mesh.Codec, data *note) error {
		return mesh.Topic[*note]{Type: "noted", Codec: c}.New("1", data).PayloadErr
	}
	strict := mesh.Handle(noted.For("a"), func(context.Context, mesh.Delivery[*note]) error { return nil })
	strict.Payloads.RefuseUnknown = true
	for want, err := range map[string]error{
		"data is a nil *outboxtest_test.note": encode(binary, nil),
		"make it with mesh.NewCodec":          encode(new(mesh.Codec), &note{}),
		"give it a media type":                encode(mesh.NewCodec("xml", xml.Marshal, xml.Unmarshal), &note{}),
		"has a nil function":                  encode(mesh.NewCodec("text/xml", xml.Marshal, nil), &note{}),
		"applies only to JSON":                start(strict),
		"takes outboxtest_test.message, not *int": start(mesh.Handle(mesh.Topic[int]{Type: "n", Codec: binary}.For("a"),
			func(context.Context, mesh.Delivery[int]) error { return nil })),
	} {
		if !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("got %v, want an error with %q", err, want)
		}
	}
}
