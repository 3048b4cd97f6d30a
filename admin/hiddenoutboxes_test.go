//go:build full

package admin_test

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/admin"
	"jetmesh/admin/client"
	"jetmesh/admin/internal/bucket"
	"jetmesh/internal/engine/outboxname"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/internal/operator"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/saga/command"
)

const (
	cardPayload = `{"card":"topsecret","total":"twelve"}`
	cardCommand = `{"consumer":"bank","commandType":"refund","aggregateType":"order","aggregateId":"1","payload":` + cardPayload + `}`
)

// failCardEvent lets a handler reject an event and quote its payload. It returns the id of the outbox.
func failCardEvent(t *testing.T, env *meshtest.Env) (source string) {
	env.Handle(mesh.Handle(mesh.RawRoute("orders", mesh.AnyType), func(_ context.Context, d mesh.Delivery[[]byte]) error {
		return mesh.Permanent(fmt.Errorf("rejected %s", d.Event.Payload))
	}))
	event := meshtest.Event("orders")
	event.Payload = []byte(cardPayload)
	event.Headers = map[string]string{"card": "topsecret"}
	env.AwaitStatus(env.Write(event)[0].Row.ID, outbox.StatusFailed)
	sources, err := operator.DefaultSchema.Sources(t.Context(), env.Pool)
	if err != nil {
		t.Fatal(err)
	}
	return sources.Source
}

// awaitWithoutCard waits until each path shows a text. No answer on the way may show the card.
func (s *server) awaitWithoutCard(text string, paths ...string) {
	s.t.Helper()
	for _, path := range paths {
		var r reply
		leaked := false
		meshtest.Await(s.t, text+" in "+path, func() bool {
			r = s.raw("GET", base+path, "", []string{"Authorization: Bearer " + s.token})
			leaked = strings.Contains(string(r.body), "topsecret")
			return leaked || strings.Contains(string(r.body), text)
		})
		if leaked {
			s.t.Errorf("%s shows the hidden value: %s", path, r)
		}
	}
}

func (s *server) confirmsNoGuess() {
	s.t.Helper()
	for _, list := range []string{"/dead-letters", "/failure-groups"} {
		s.awaitWithoutCard("rejected", list+"?errorText=rejected")
		if r := s.ask("GET", base+list+"?errorText=topsec", ""); strings.Contains(string(r.body), "rejected") {
			s.t.Errorf("%s confirms a guess at a hidden value", list)
		}
	}
	s.wants(s.ask("POST", base+"/dead-letters/discard-batch", `{"dryRun":true,"filter":{"errorText":"topsec"}}`), 200, `"total":0`)
}

var failurePaths = []string{
	"/dead-letters", "/dead-letters/1", "/dead-letters/export?format=csv", "/dead-letters/export?format=jsonl",
	"/failure-groups", "/failure-groups/export?format=jsonl", "/overview",
}

func TestFieldsThatAnOutboxHidesAreHiddenAtOtherServers(t *testing.T) {
	t.Parallel()
	shop := serve(t, meshtest.New(t), outboxNamed("shop"))
	billing := shop.beside(outboxNamed("billing", "card"))
	billing.env.Relay(outbox.RelayConfig{})
	source := failCardEvent(t, billing.env)
	shop.awaitOutbox("billing", func(o client.OutboxInfo) bool { return o.Source == source })
	billing.stop() // the list outlives its server
	shop.awaitWithoutCard("twelve", failurePaths...)
	shop.confirmsNoGuess()

	job := as[client.Job](shop, shop.token, "POST", "/dead-letters/replay-batch", `{"seqs":[1]}`, 202)
	shop.awaitWithoutCard("twelve", "/jobs/"+job.Id+"/failed-again")
	shop.awaitWithoutCard(`"seq":2`, "/dead-letters")
	if r := shop.ask("POST", base+"/dead-letters/2/discard", `{}`); r.status != 200 || strings.Contains(string(r.body), "topsecret") {
		t.Errorf("discarding gives %s; want status 200 without the hidden value", r)
	}

	own := meshtest.Event("mail")
	own.Payload = []byte(cardPayload)
	shop.wants(shop.ask("GET", base+"/events/"+shop.env.Write(own)[0].Row.ID, ""), 200, "topsecret")
}

func TestHiddenFieldsThatWereAnnouncedBeforeTheFirstRelayApply(t *testing.T) {
	t.Parallel()
	shop := serve(t, meshtest.New(t), outboxNamed("shop"))
	billing := shop.beside(outboxNamed("billing", "card"))
	shop.awaitOutbox("billing", adminIs(client.OutboxAdminRunning))
	billing.stop()
	billing.env.Relay(outbox.RelayConfig{})
	source := failCardEvent(t, billing.env)
	shop.awaitOutbox("billing", func(o client.OutboxInfo) bool { return o.Source == source })
	shop.awaitWithoutCard("twelve", failurePaths...)
}

func TestOutboxWithoutAnAdminServerIsShownWhileNoServerHidesAField(t *testing.T) {
	t.Parallel()
	shop := serve(t, meshtest.New(t), outboxNamed("shop"))
	env := meshtest.On(t, pgtest.Pool(t, meshtest.Migrate), shop.env.NC)
	env.Relay(outbox.RelayConfig{})
	failCardEvent(t, env)
	meshtest.Await(t, "the dead letter with its payload", func() bool {
		return strings.Contains(string(shop.ask("GET", base+"/dead-letters?errorText=twelve", "").body), "topsecret")
	})
}

func TestAllFieldsAreHiddenUntilTheirOutboxTellsItsList(t *testing.T) {
	t.Parallel()
	shop := serve(t, meshtest.New(t), outboxNamed("shop", "iban"))
	env := meshtest.On(t, pgtest.Pool(t, meshtest.Migrate), shop.env.NC)
	env.Relay(outbox.RelayConfig{})
	source := failCardEvent(t, env)
	shop.awaitWithoutCard("hidden fields are unknown", failurePaths...)
	shop.confirmsNoGuess()

	billing := serve(t, env, outboxNamed("billing", "card"))
	shop.awaitOutbox("billing", func(o client.OutboxInfo) bool { return o.Source == source })
	shop.awaitWithoutCard("twelve", failurePaths...)

	// An entry without a list says nothing about the fields.
	billing.stop()
	b := bucket.New(shop.mesh(t))
	_, revision, _, err := b.Get(t.Context(), outboxname.EntryKey+source)
	if err == nil {
		entry, _ := json.Marshal(outboxname.Entry{Source: source, Name: "billing", Version: "unlisted", At: time.Now()})
		_, err = b.Put(t.Context(), outboxname.EntryKey+source, entry, revision, 0)
	}
	if err != nil {
		t.Fatal(err)
	}
	shop.awaitOutbox("billing", func(o client.OutboxInfo) bool { return o.Version == "unlisted" })
	shop.awaitWithoutCard("hidden fields are unknown", failurePaths...)
	shop.wants(shop.ask("POST", base+"/compensation-commands", cardCommand), 201, `"total":"…"`)
}

func TestCommandsAndWebhookAnswersHideTheFieldsOfAllOutboxes(t *testing.T) {
	t.Parallel()
	shop := serve(t, meshtest.New(t), outboxNamed("shop"))
	billing := shop.beside(outboxNamed("billing", "card"))
	shop.awaitOutbox("billing", adminIs(client.OutboxAdminRunning))

	id := as[client.CommandEnqueued](billing, shop.token, "POST", "/compensation-commands", cardCommand, 201).Record.Id
	executor := command.NewExecutor(shop.mesh(t), command.ExecutorConfig{})
	executor.Handle(command.OnRaw("bank", "refund", func(_ context.Context, d command.Delivery[[]byte]) error {
		return mesh.Permanent(fmt.Errorf("rejected %s", d.Payload))
	}))
	shop.env.Run("executor", executor.Run)
	shop.awaitWithoutCard("twelve", "/compensation-commands", "/compensation-commands/"+id, "/trace/"+id, "/overview")

	echo := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { _, _ = io.Copy(w, r.Body) }))
	defer echo.Close()
	e := as[client.WebhookEndpoint](shop, shop.token, "POST", "/webhook-endpoints", `{"name":"echo","url":"`+echo.URL+`","secret":"0123456789","owner":"orders"}`, 201)
	runEndpoints(t, shop.env)
	billing.env.Relay(outbox.RelayConfig{})
	event := meshtest.Event("orders")
	event.Payload = []byte(cardPayload)
	billing.env.Write(event)
	shop.awaitWithoutCard("twelve", "/webhook-endpoints/"+e.Id+"/deliveries")
}

func TestNotificationsHideTheFieldsOfTheEventsOutbox(t *testing.T) {
	t.Parallel()
	sending := func(c *admin.Config) {
		c.OutboxName = "shop"
		c.Notify.HTTP = &asker
	}
	shop := serve(t, meshtest.New(t), sending)
	billing := shop.beside(outboxNamed("billing", "card"))
	billing.env.Relay(outbox.RelayConfig{})
	shop.awaitOutbox("billing", func(o client.OutboxInfo) bool { return strings.Contains(o.Source, "-") })
	billing.stop()
	var sent lockedLog
	receiver := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		_, _ = sent.Write(body)
	}))
	defer receiver.Close()
	as[client.NotificationRule](shop, shop.token, "POST", "/notification-rules", fmt.Sprintf(`{"name":"ops","enabled":true,"source":"outbox.dispatch-failed",
		"receivers":[{"kind":"webhook","target":"%s/json","format":"json"},{"kind":"webhook","target":"%[1]s/alert","format":"alert"}]}`, receiver.URL), 201)
	failCardEvent(t, billing.env)
	shop.awaitWithoutCard("rejected", "/failure-groups")
	serve(t, shop.env, sending) // a server looks for problems when it starts
	meshtest.Await(t, "a notification and an alert", func() bool {
		return strings.Contains(sent.String(), `"errorMessage"`) && strings.Contains(sent.String(), `"sample"`)
	})
	if text := sent.String(); strings.Contains(text, "topsecret") || !strings.Contains(text, "twelve") {
		t.Errorf("the receivers got %s; want the total and not the card", text)
	}
}

func TestEventThatCarriesACommandDoesNotShowItsHiddenFields(t *testing.T) {
	t.Parallel()
	s := serve(t, meshtest.New(t), outboxNamed("shop", "card"))
	s.env.Relay(outbox.RelayConfig{})
	s.awaitOutbox("shop", func(o client.OutboxInfo) bool { return strings.Contains(o.Source, "-") })
	as[client.CommandEnqueued](s, s.token, "POST", "/compensation-commands", cardCommand, 201)
	box := outbox.New(s.env.Pool)
	err := box.InTx(t.Context(), func(ctx context.Context, tx pgx.Tx) error {
		_, err := command.Write(ctx, box, tx, command.Command{Consumer: "bank", Type: "refund", AggregateType: "order", AggregateID: "2", Payload: []byte(cardPayload)})
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	var ids []string
	meshtest.Await(t, "a row for each command", func() bool {
		return s.env.Pool.QueryRow(t.Context(), `select array(select id::text from mesh.outbox)`).Scan(&ids) == nil && len(ids) == 2
	})
	for _, id := range ids {
		r := s.raw("GET", base+"/events/"+id, "", []string{"Authorization: Bearer " + s.token})
		if body := string(r.body); !strings.Contains(body, id) || strings.Contains(body, base64.StdEncoding.EncodeToString([]byte(cardPayload))) {
			t.Errorf("want the event without the command's payload, got %s", r)
		}
	}
}
