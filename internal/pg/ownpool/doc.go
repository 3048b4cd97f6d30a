// Package ownpool gives relays and probes connections that an application's handlers and requests cannot take.
//
// An own pool copies the configuration of the application's pool, with its hooks, tracer and limit. It connects only on
// demand. All relays that were given one pool share one own pool, so fifty outboxes do not open fifty pools.
package ownpool
