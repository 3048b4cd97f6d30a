// Package endpoints delivers events to webhook endpoints that operators create, change and remove at run time.
//
// A [Registry] stores the endpoints and their secrets in the KV bucket mesh-webhooks, which only the webhook and admin
// roles may read. A [Runner] watches the registry and delivers the events:
//
//	events of a consumer ─▶ router ─▶ one queue for each endpoint ─▶ request ─▶ Attempts
//	                                      ▲ full: refilled from the outbox
//
// Each consumer has a router, webhook-router_<consumer>. That is an ordinary subscriber, which the relays give a copy of
// each event; see [mesh.Tap]. It stores the event in the [meshtype.Queue] of every matching endpoint. The queue is named
// hook_<id>, and the endpoint's failure records and dead letters use the same name.
//
// An owner ([webhook.Owner]) has a durable with that name instead of a queue, and runs on a mesh of its own.
//
// Besides its filters, two rules keep customers apart; see [Endpoint.Allows]. An endpoint gets a tenant's events only if
// it has that Tenant, or AllTenants. A tenant's endpoint gets only the types that an operator has named for it, or has
// put into the catalog.
//
// Published events reach endpoints as the events of one shared consumer; see [TopicsConsumer].
package endpoints
