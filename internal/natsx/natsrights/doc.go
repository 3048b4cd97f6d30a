// Package natsrights decodes the permissions that a NATS server reports for the connected user, and checks subject
// patterns against them.
package natsrights
