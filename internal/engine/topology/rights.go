package topology

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/engine/wire"
	"jetmesh/internal/natsx/natsconn"
	"jetmesh/internal/natsx/natsrights"
	"jetmesh/mesh"
)

// CheckRights returns a [*mesh.PermissionError] if the connection's user lacks the main permissions of [mesh.Config].Role.
// Partial permissions, such as for some consumers only, pass. The check also passes if Role is unset or the server does
// not report the user's permissions.
func (m *Manager) CheckRights(ctx context.Context) error {
	n := m.bus.Names
	var needed []string
	switch m.bus.Role {
	case mesh.RoleRelay:
		needed = append([]string{n.Prefix() + ".events.>"}, ConsumeSubjects(n.OutcomesStream(), "*")...)
	case mesh.RoleHandler, mesh.RoleWebhook:
		needed = append(ConsumeSubjects(n.EventsStream(), "*"), n.OutcomeSubject("*"), n.Prefix()+".dead.>")
	case mesh.RoleAdmin:
		needed = []string{n.AuditSubject("*", "*"), "$KV." + n.AdminBucket() + ".>"}
	default:
		return nil
	}
	return m.RequireRights(m.bus.JS.Rights(ctx, m.bus.Log), m.bus.Role, append(needed, "$KV."+n.FailuresBucket()+".>")...)
}

// ConsumeSubjects returns the subjects needed to pull and ack a durable's messages.
func ConsumeSubjects(stream, durable string) []string {
	return []string{jetstream.DefaultAPIPrefix + "CONSUMER.MSG.NEXT." + stream + "." + durable, "$JS.ACK." + stream + "." + durable + ".>"}
}

// RequireRights returns a permission error for the first subject that the rights do not allow, and names the role's
// user.
func (m *Manager) RequireRights(rights natsrights.Rights, role mesh.Role, subjects ...string) error {
	for _, subject := range subjects {
		if !rights.AllowsSome(shortIfAck(subject)) && !m.allowsLongAck(rights, subject) {
			denied := &mesh.PermissionError{Subject: natsrights.InDomain(rights.Domain, subject), User: natsconn.UserOf(m.bus.Conn.ConnectedUrl())}
			return fmt.Errorf("%w; connect with the permissions of the user %s", denied, m.bus.Names.User(role))
		}
	}
	return nil
}

// shortIfAck narrows a durable's acks to their short form, which a rule for another stream's long form does not match.
func shortIfAck(subject string) string {
	if strings.HasPrefix(subject, "$JS.ACK.") {
		return strings.TrimSuffix(subject, ">") + "*.*.*.*.*"
	}
	return subject
}

// allowsLongAck reports whether a rule allows an ack on a server that puts its domain and the account's hash before the
// stream.
func (m *Manager) allowsLongAck(rights natsrights.Rights, subject string) bool {
	rest, isAck := strings.CutPrefix(subject, "$JS.ACK.")
	return isAck && slices.ContainsFunc(rights.Allow, func(rule string) bool {
		tokens := strings.Split(rule, ".")
		// A token that names a stream is not a domain.
		return len(tokens) > 3 && !wire.MentionsMesh(m.bus.Names, tokens[2]) &&
			natsrights.Rights{Allow: []string{rule}, Deny: rights.Deny}.AllowsSome("$JS.ACK.*.*."+rest)
	})
}
