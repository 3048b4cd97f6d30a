// Package endpoints delivers events to webhook endpoints that operators make, change and remove while the mesh runs.
//
// A [Registry] keeps them in the KV bucket mesh-webhooks, with their secrets, which only the roles webhook and admin may read. A [Runner]
// follows it:
//
//	events of a consumer ─▶ router ─▶ one queue for each endpoint ─▶ request ─▶ Attempts
//	                                      ▲ full: refilled from the outbox
//
// The router is one tap, webhook-router_<consumer>. It reads each event once and stores a copy in the [mesh.Queue] of every endpoint that wants it.
// A queue is named hook_<id>, and so are the endpoint's failure records and dead letters.
//
// Two kinds of endpoint have a durable of that name instead, each on a mesh of its own: an owner ([webhook.Owner]), and every endpoint of
// a mesh that lacks the stream MESH_HOOKS ([webhook.Tap]). [Registry.Move] turns such a tap into a queue.
package endpoints
