// Package peers lets an admin server run API requests in the other outboxes of its mesh, over NATS.
package peers
