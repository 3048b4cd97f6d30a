// Package service runs a service's side of the mesh with one call: its handlers and, if asked, the relay of its outbox.
//
//	defaults := mesh.Defaults{Release: "0.8"}
//	err := service.Run(ctx, service.Config{Defaults: defaults, DB: pool, NATSURL: url, Relay: true, Subscriptions: subs})
//
// [Run] connects to NATS, and connects again if a connection is closed. When ctx ends it stops in the order in which
// events flow: the handlers finish, the relay settles their rows, and then the relay stops.
//
// [Config].Listen serves /metrics, /livez and /readyz on an address. To serve them in your own server, call [New] and
// mount [Service.Handler].
//
// The package links neither nats-server nor Fiber. Package admin/embedded adds a NATS server and the console.
package service
