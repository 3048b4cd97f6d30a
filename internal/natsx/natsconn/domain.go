package natsconn

import (
	"context"
	"encoding/json"
	"errors"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/natsx/natsrights"
)

// The mesh builds plain subjects everywhere, and a JS adds the domain when it sends.

// Domain returns the JetStream domain that requests go to, or "" for the JetStream of the connected server.
func (g *JS) Domain() string { return g.domain }

// Route returns the subject to send to, for a caller that publishes on the connection itself.
func (g *JS) Route(subject string) string { return natsrights.InDomain(g.domain, subject) }

// routed returns msg, or a copy of it if the domain changes its subject.
func (g *JS) routed(msg *nats.Msg) *nats.Msg {
	if subject := g.Route(msg.Subject); subject != msg.Subject {
		return &nats.Msg{Subject: subject, Reply: msg.Reply, Header: msg.Header, Data: msg.Data}
	}
	return msg
}

func (g *JS) PublishMsgAsync(msg *nats.Msg, opts ...jetstream.PublishOpt) (jetstream.PubAckFuture, error) {
	return g.JetStream.PublishMsgAsync(g.routed(msg), opts...)
}

func (g *JS) PublishAsync(subject string, data []byte, opts ...jetstream.PublishOpt) (jetstream.PubAckFuture, error) {
	return g.PublishMsgAsync(&nats.Msg{Subject: subject, Data: data}, opts...)
}

// ErrOtherServer means that only another server described the user. Behind a leaf node that is the hub, which
// describes the leaf node's link.
var ErrOtherServer = errors.New("only the hub answers, which does not know this user: the leaf node needs a system account")

// UserInfo asks the connected server about the connection's user.
func (g *JS) UserInfo(ctx context.Context) (info natsrights.Info, err error) {
	nc := g.Conn()
	msg, err := g.Request(ctx, natsrights.Subject, nil)
	if err == nil {
		err = json.Unmarshal(msg.Data, &info)
	}
	if err == nil && info.Server.ID != nc.ConnectedServerId() {
		info, err = g.ownUserInfo(ctx)
	}
	if err != nil {
		return natsrights.Info{}, err
	}
	// A server of the domain removes the domain from a subject before it checks permissions.
	if hasJetStream, _ := nc.ConnectedServerJetStream(); info.Data.Permissions != nil && !(hasJetStream && nc.ConnectedDomain() == g.domain) {
		info.Data.Permissions.Publish.Domain = g.domain
	}
	return info, nil
}

// ownAnswerTimeout is the time that a leaf node gets for its answer, after the hub's came first.
const ownAnswerTimeout = time.Second

// ownUserInfo asks again, and skips the answers of other servers.
func (g *JS) ownUserInfo(ctx context.Context) (natsrights.Info, error) {
	nc := g.Conn()
	answers, err := nc.SubscribeSync(nc.NewInbox())
	if err != nil {
		return natsrights.Info{}, err
	}
	defer answers.Unsubscribe()
	waiting, cancel := context.WithTimeout(ctx, ownAnswerTimeout)
	defer cancel()
	for err = nc.PublishRequest(natsrights.Subject, answers.Subject, nil); err == nil; {
		var msg *nats.Msg
		var info natsrights.Info
		if msg, err = answers.NextMsgWithContext(waiting); err == nil && json.Unmarshal(msg.Data, &info) == nil && info.Server.ID == nc.ConnectedServerId() {
			return info, nil
		}
	}
	if waiting.Err() != nil && ctx.Err() == nil {
		err = ErrOtherServer
	}
	return natsrights.Info{}, err
}
