package mesh

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"jetmesh/internal/jsx/natsconn"
	"jetmesh/internal/jsx/natsrights"
)

// CheckRights returns a [*PermissionError] if the connection's user cannot do the main work of [Config].Role. A user who may do a
// part of it, as for some consumers only, passes. So does every user if Role is not set, or the server does not tell its rights.
func (m *Mesh) CheckRights(ctx context.Context) error {
	n := m.Names
	var needed []string
	switch m.cfg.Role {
	case RoleRelay:
		needed = append([]string{n.Prefix() + ".events.>"}, consuming(n.OutcomesStream(), "*")...)
	case RoleHandler, RoleWebhook:
		needed = append(consuming(n.EventsStream(), "*"), n.OutcomeSubject("*"), n.Prefix()+".dead.>")
	case RoleAdmin:
		needed = []string{n.AuditSubject("*", "*"), "$KV." + n.AdminBucket() + ".>"}
	default:
		return nil
	}
	return m.need(m.js.Rights(ctx, m.log), m.cfg.Role, append(needed, "$KV."+n.FailuresBucket()+".>")...)
}

// checkSettling refuses a user of the wrong role, who may neither store an owner's outcomes nor ack its events. Other missing rights
// are only logged: the program's other subscriptions may work, and the server's operator can grant a right while it runs.
func (m *Mesh) checkSettling(ctx context.Context, subs []*Subscription) error {
	rights := m.js.Rights(ctx, m.log)
	storing := m.need(rights, RoleHandler, m.Names.OutcomeSubject("*"))
	var missing error
	for _, s := range subs {
		acking := m.need(rights, RoleHandler, consuming(m.Names.EventsStream(), durableName(m.Names, s.kind(), s.Name))...)
		switch {
		case s.tap:
			missing = cmp.Or(missing, acking)
		case acking != nil && storing != nil:
			return acking
		default:
			missing = cmp.Or(missing, acking, storing)
		}
	}
	if missing != nil {
		logFault(m.log, missing).Msg("the NATS user lacks a permission")
	}
	return nil
}

// consuming are the subjects by which a durable's messages are pulled and acked.
func consuming(stream, durable string) []string {
	return []string{jsAPI + "CONSUMER.MSG.NEXT." + stream + "." + durable, "$JS.ACK." + stream + "." + durable + ".>"}
}

func (m *Mesh) need(rights natsrights.Rights, role Role, subjects ...string) error {
	for _, subject := range subjects {
		if !rights.Some(subject) && !m.allowsLongAck(rights, subject) {
			denied := &PermissionError{Subject: subject, User: natsconn.UserOf(m.nc.ConnectedUrl())}
			return fmt.Errorf("%w; connect with the permissions of the user %s", denied, m.Names.User(role))
		}
	}
	return nil
}

// allowsLongAck reports whether a rule allows an ack on a server that puts its domain and the account's hash before the stream.
func (m *Mesh) allowsLongAck(rights natsrights.Rights, subject string) bool {
	rest, isAck := strings.CutPrefix(subject, "$JS.ACK.")
	return isAck && slices.ContainsFunc(rights.Allow, func(rule string) bool {
		tokens := strings.Split(rule, ".")
		return len(tokens) > 3 && !mentionsMesh(m.Names, tokens[2]) && // a stream's name is no domain
			natsrights.Rights{Allow: []string{rule}, Deny: rights.Deny}.Some("$JS.ACK.*.*."+rest)
	})
}
