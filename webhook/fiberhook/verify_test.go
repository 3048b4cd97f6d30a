package fiberhook_test

import (
	"net"
	"os"
	"sync/atomic"
	"testing"

	"github.com/gofiber/fiber/v2"

	"jetmesh/internal/lab/testkit/leaktest"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/outbox"
	"jetmesh/webhook"
	"jetmesh/webhook/fiberhook"
)

func TestMain(m *testing.M) { os.Exit(leaktest.Run(func() int { return pgtest.Run(m) })) }

func TestCommittedEventReachesAReceiverInFiber(t *testing.T) {
	const secret = "of both sides, and of nobody else"
	var body atomic.Value
	app := fiber.New(fiber.Config{DisableStartupMessage: true})
	app.Post("/hooks", fiberhook.Verify(webhook.Verifier{Secrets: []string{secret}}), func(c *fiber.Ctx) error {
		body.Store(string(c.Body()))
		return nil
	})
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	ended := make(chan error)
	go func() { ended <- app.Listener(listener) }()
	t.Cleanup(func() {
		_ = app.Shutdown()
		_ = listener.Close()
		<-ended
	})

	env := meshtest.New(t)
	env.Relay(outbox.RelayConfig{})
	env.Handle(webhook.Subscription(webhook.Config{Endpoint: webhook.Endpoint{
		URL:          "http://" + listener.Addr().String() + "/hooks",
		Secrets:      []webhook.Secret{{Value: secret}},
		AllowedHosts: []string{"127.0.0.1"},
	}}))
	event := meshtest.Event("webhook")
	env.AwaitStatus(env.Write(event)[0].Row.ID, outbox.StatusDispatched)
	if got := body.Load(); got != string(event.Payload) {
		t.Errorf("the receiver got %q, want %q", got, event.Payload)
	}
}
