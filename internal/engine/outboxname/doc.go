// Package outboxname gives each outbox of a mesh one name, from the entries that admin servers store in the bucket
// mesh-admin.
package outboxname
