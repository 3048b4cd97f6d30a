// Package snapshot polls Postgres and NATS in the background and caches the state of the mesh, so that the overview
// responds at once even if a server hangs. It also tells a slow server from an unreachable one, and derives the event
// counts that the API shows, and the reasons for which events wait.
package snapshot
