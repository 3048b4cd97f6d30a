// Package webhook delivers events to external systems as signed HTTP requests, and verifies them at the receiver.
//
//	m.Handle(webhook.Subscription(webhook.Config{Endpoint: webhook.Endpoint{URL: url, Secrets: []webhook.Secret{{Value: secret}}}}))
//
// A receiver needs only [Verify], or an HMAC function in any language: see [Sign].
//
// # The path of an event
//
//	event ─▶ endpoint ─▶ lane ─▶ request ─▶ response
//	             │         │                  ├─ success ─────────────────────────▶ handled
//	             │         │                  ├─ 3xx, 4xx, 5xx, network, timeout ─▶ failed: retried, then exhausted
//	             │         │                  └─ 410, refused ────────────────────▶ exhausted
//	             │         └─ disabled, unavailable, busy ─▶ postponed: uses no attempt, waits in the outbox
//	             └─ none ─▶ failed
//
// An event goes to the endpoint named in its webhook.endpoint-key header, else to the endpoint whose key is the event's
// type, else to the default endpoint. It can override the endpoint's settings with the control headers
// webhook.endpoint, webhook.secret, webhook.method, webhook.content-type, webhook.signing-enabled and webhook.enabled
// (false skips the event), and add request headers with webhook.header.<Name>. [Config].RefuseOverrides rejects the
// headers that change the URL or the signature.
//
// All attempts carry the same event id and body, with a fresh timestamp and signature. The first KiB of the response is
// stored in the event's delivery log, with the request's secrets removed.
//
// # Allowed hosts
//
// Anyone who can set a URL can make this process send a request from inside the network. A [Client] therefore checks
// the exact addresses that it connects to, refuses a host with any non-public address, and follows no redirects.
// Notifications use the same client.
//
// # Isolation of endpoints
//
// Each endpoint has its own lane: a concurrency limit, a rate limit, and a circuit breaker that opens for 30 seconds
// after 20 consecutive failures. An event that the lane cannot take is postponed ([mesh.Postpone]), so it occupies no
// handler, uses no attempt, and does not hold up the stream.
//
// An endpoint is disabled when it answers 410 Gone, or when all its requests have failed for [Endpoint].DisableAfter.
// Its events then wait until an operator enables it ([States]). They are delivered within minutes after that, or at
// once if they are replayed. Idle time, and responses that concern a single event, such as 422, do not count toward
// DisableAfter.
//
// # One event, several endpoints
//
// The subscription above owns its consumer: each event goes to one endpoint, whose response decides the event's status.
// Each additional endpoint is a [Tap]: a subscriber with its own copy of each event; see [mesh.Tap]. One event can reach
// any number of taps, and none waits for another. A tap uses the same client, lane, signatures and states, and treats
// responses the same way.
package webhook
