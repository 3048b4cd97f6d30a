// Package webhook delivers events to other companies' systems by HTTP, and verifies their signatures at the receiver.
//
//	m.Handle(webhook.Subscription(webhook.Config{Endpoint: webhook.Endpoint{URL: url, Secrets: []webhook.Secret{{Value: secret}}}}))
//
// A receiver needs [Verify] alone, or any language's HMAC: see [Sign].
//
// # The way of an event
//
//	event ─▶ endpoint ─▶ lane ─▶ request ─▶ answer
//	             │         │                  ├─ success ──────────────▶ dispatched
//	             │         │                  ├─ 3xx, 4xx, 5xx, network, time ─▶ failed: tried again, at last a dead letter
//	             │         │                  └─ 410, refused ─────────▶ dead letter
//	             │         └─ disabled, away, busy ─▶ postponed: no attempt, it waits in the outbox
//	             └─ none ─▶ failed
//
// The endpoint is the one that the event's header webhook.endpoint-key names, else the one named like its type, else the default. The
// event may override its settings by the headers webhook.endpoint, webhook.secret, webhook.method, webhook.content-type,
// webhook.signing-enabled and webhook.enabled (false: it is not sent at all), and add request headers by webhook.header.<Name>, unless
// [Config].RefuseOverrides.
//
// Each attempt has a timestamp and signature of its own, and the same event id and bytes. The receiver's response is stored in the event's
// delivery log, up to a KiB, without the secrets that the request held.
//
// # Allowed hosts
//
// Anyone who can set a URL can make this process send a request from inside the network. So a [Client] judges the very addresses that it
// connects to, and refuses a host with any non-public address; it follows no redirect. Notifications use the same client.
//
// # Isolation of endpoints
//
// An endpoint has a lane of its own: a bound on requests at once and in a second, and a circuit breaker, which sends nothing for half a
// minute after 20 failures in a row. An event that the lane cannot take is postponed ([mesh.Postpone]): it takes no
// handler from others, spends no attempt, and holds no place in the stream. An endpoint that has had nothing but failures
// for [Endpoint].DisableAfter, or answers 410 Gone, is disabled, and its events wait until an operator enables it
// ([States]); then they come within some minutes, or at once when they are replayed. Neither an answer about one event, such as 422, nor
// time without requests counts against an endpoint.
//
// # One event, several endpoints
//
// The subscription above owns its consumer: an event goes to one endpoint, whose answer is the event's status. Further endpoints are taps
// ([Tap]), one each: a durable with progress, retries, records and dead letters of its own, and a filter by type. So one event reaches any
// number of them, none waits for another, and an endpoint is added, paused, replayed to or removed as any subscription is. Client, lane,
// signature, answers and states are the same.
package webhook
