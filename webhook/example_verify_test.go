package webhook_test

import (
	"context"
	"fmt"
	"log"
	"net/http"
	"net/http/httptest"
	"strings"

	"jetmesh/mesh"
	"jetmesh/webhook"
)

// A receiver accepts a signed request, and refuses one that is signed with another secret.
func ExampleVerify() {
	const secret = "known only to sender and receiver"
	receiver := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, err := webhook.Verify(r, secret)
		if err != nil {
			http.Error(w, err.Error(), webhook.Status(err))
			return
		}
		fmt.Printf("received %s\n", body)
	}))
	defer receiver.Close()

	event := mesh.Event{Consumer: "webhook", Type: "order.placed", AggregateType: "order", AggregateID: "O-1", Payload: []byte(`{"cents":1200}`)}
	for _, signer := range []string{secret, "a secret that was replaced long ago"} {
		endpoint := webhook.Endpoint{URL: receiver.URL, Secrets: []webhook.Secret{{Value: signer}}, AllowedHosts: []string{"127.0.0.1"}}
		attempt, err := webhook.Send(context.Background(), endpoint, webhook.ClientConfig{}, event)
		if err != nil {
			log.Fatal(err)
		}
		fmt.Println(attempt.Status)
	}
	// Output:
	// received {"cents":1200}
	// 200
	// 401
}

// An unsigned request never reaches the handler.
func ExampleVerifier_Middleware() {
	verifier := webhook.Verifier{Secrets: []string{"the new secret of both sides", "the old one, during a rotation"}}
	hooks := verifier.Middleware(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		fmt.Println("received", r.Header.Get("Webhook-Event-Id"))
	}))

	answer := httptest.NewRecorder()
	hooks.ServeHTTP(answer, httptest.NewRequest(http.MethodPost, "/hooks", strings.NewReader(`{}`)))
	fmt.Println(answer.Code)
	// Output: 401
}

// A receiver in another language can check its own code against this signature.
func ExampleSign() {
	fmt.Println(webhook.Sign("known only to sender and receiver", webhook.Message{Method: "POST", Path: "/hooks",
		Timestamp: 1700000000, EventID: "0198f0c4-5b1e-7c3a-9d2e-3f4a5b6c7d8e", Body: []byte(`{"cents":1200}`)}))
	// Output: sha256=303d5cd532fc0750602b1c6f527034b21b554b5804860cb67581b41f92121509 <nil>
}
