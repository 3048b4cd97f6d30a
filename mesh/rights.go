package mesh

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/nats-io/nats.go"

	"jetmesh/internal/natsrights"
)

// rightsTimeout is short: a server without a system account never answers.
const rightsTimeout = 2 * time.Second

// rights are the subjects that the connection's user may publish to. If the server does not tell, everything counts as allowed.
func (m *Mesh) rights(ctx context.Context) natsrights.Rights {
	if m.denials.noUserInfo.Load() {
		return natsrights.Rights{}
	}
	ctx, cancel := context.WithTimeout(ctx, rightsTimeout)
	defer cancel()
	var info natsrights.Info
	msg, err := m.request(ctx, natsrights.Subject, nil)
	if err == nil {
		err = json.Unmarshal(msg.Data, &info)
	}
	if err != nil {
		m.denials.noUserInfo.Store(errors.Is(err, nats.ErrPermissionViolation))
		m.log.Debug().Err(err).Msg("the NATS user's rights are unknown")
	}
	p := info.Data.Permissions
	if err != nil || p == nil {
		return natsrights.Rights{}
	}
	if p.Responses != nil && len(p.Publish.Allow) > 0 {
		p.Publish.Allow = append(p.Publish.Allow, "$JS.ACK.>")
	}
	return p.Publish
}

// CheckRights returns a [*PermissionError] if the connection's user cannot do the main work of [Config].Role. A user who may do a
// part of it, as for some consumers only, passes. So does every user if Role is not set, or the server does not tell its rights.
func (m *Mesh) CheckRights(ctx context.Context) error {
	n := m.Names
	var needed []string
	switch m.cfg.Role {
	case RoleRelay:
		needed = append([]string{n.prefix + ".events.>"}, consuming(n.OutcomesStream(), "*")...)
	case RoleHandler, RoleWebhook:
		needed = append(consuming(n.EventsStream(), "*"), n.OutcomeSubject("*"), n.prefix+".dead.>")
	case RoleAdmin:
		needed = []string{n.AuditSubject("*", "*"), "$KV." + n.AdminBucket() + ".>"}
	default:
		return nil
	}
	return m.need(ctx, m.cfg.Role, append(needed, "$KV."+n.FailuresBucket()+".>"))
}

// checkSettling refuses a user whose handlers would run again and again, because it cannot settle their events.
func (m *Mesh) checkSettling(ctx context.Context, subs []*Subscription) error {
	var needed []string
	for _, s := range subs {
		needed = append(needed, consuming(m.Names.EventsStream(), m.Names.durableName(s.kind(), s.Name))...)
		if !s.tap {
			needed = append(needed, m.Names.OutcomeSubject("*"))
		}
	}
	return m.need(ctx, RoleHandler, needed)
}

// consuming are the subjects by which a durable's messages are pulled and acked.
func consuming(stream, durable string) []string {
	return []string{jsAPI + "CONSUMER.MSG.NEXT." + stream + "." + durable, "$JS.ACK." + stream + "." + durable + ".>"}
}

func (m *Mesh) need(ctx context.Context, role Role, subjects []string) error {
	rights := m.rights(ctx)
	for _, subject := range subjects {
		// A server can put a domain and an account's hash into the subjects of acks.
		if !rights.Some(subject) && !(strings.HasPrefix(subject, "$JS.ACK.") && slices.ContainsFunc(rights.Allow, longAck)) {
			denied := &PermissionError{Subject: subject, User: userOf(m.nc.ConnectedUrl())}
			return fmt.Errorf("%w; connect with the permissions of the user %s", denied, m.Names.User(role))
		}
	}
	return nil
}

func longAck(rule string) bool { return strings.HasPrefix(rule, "$JS.ACK.*.*.") }
