package doctor

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/engine"
	"jetmesh/internal/engine/bus"
	"jetmesh/internal/natsx/natsconn"
	"jetmesh/internal/natsx/natsrights"
	"jetmesh/mesh"
)

// slowPing is the round-trip time at which requests begin to time out.
const slowPing = 2 * time.Second

// connect returns the NATS connection to examine, and a function that closes it if connect opened it.
func (e *examination) connect(ctx context.Context) (nc *nats.Conn, release func(), err error) {
	switch {
	case e.Conn == nil:
		nc, err = e.ConnectNATS(ctx)
		return nc, nc.Close, err
	case !e.Conn.IsConnected() && natsconn.AtConnectionLimit(e.Conn.LastError()):
		return nil, nil, fmt.Errorf("not connected to NATS: %w", e.Conn.LastError())
	case !e.Conn.IsConnected():
		return nil, nil, errors.New("not connected to NATS")
	}
	return e.Conn, func() {}, nil
}

// serverURL returns the connected server's URL without secrets. A user without a password is a token, which the client
// does not redact.
func serverURL(nc *nats.Conn) string {
	u, err := url.Parse(nc.ConnectedUrl())
	if err != nil {
		return ""
	}
	if _, hasPassword := u.User.Password(); u.User != nil && !hasPassword {
		u.User = url.User("xxxxx")
	}
	return u.Redacted()
}

var checkNATS = check{"nats.connection", func(ctx context.Context, e *examination) ([]Finding, error) {
	nc, release, err := e.connect(ctx)
	if err != nil {
		f := errorFinding("", err)
		f.Advice = "is the server running, and reachable from here? Check host, port and credentials in JETMESH_NATS_URL"
		if natsconn.AtConnectionLimit(err) {
			f.Advice = natsconn.ConnectionLimitAdvice
		}
		return []Finding{f}, nil
	}
	m, err := newMesh(nc, e.Prefix, e.Domain)
	if err != nil {
		release()
		return nil, err
	}
	rtt, err := nc.RTT()
	if err != nil {
		release()
		return nil, fmt.Errorf("ping: %w", err)
	}
	e.m = m
	f := ok("connected to %s, server %s", serverURL(nc), nc.ConnectedServerName()).
		fact("url", serverURL(nc)).fact("server", nc.ConnectedServerName()).fact("rttMs", float64(rtt.Microseconds())/1000)
	if cluster := nc.ConnectedClusterName(); cluster != "" {
		f.Found += " of cluster " + cluster
		f = f.fact("cluster", cluster)
	}
	if rtt > slowPing {
		f.Found += "; it is slow: a ping took " + formatAge(rtt)
		f = f.level(Warning, "check the server's load and the network to it")
	}
	return []Finding{f}, nil
}}

var checkServer = check{"nats.server", func(ctx context.Context, e *examination) ([]Finding, error) {
	nc := e.m.Conn()
	f := ok("nats-server %s, JetStream is on, max_payload %s", nc.ConnectedServerVersion(), formatBytes(nc.MaxPayload())).
		fact("version", nc.ConnectedServerVersion()).fact("maxPayload", nc.MaxPayload())
	if err := engine.Of(e.m).Topology.CheckServer(ctx); err != nil {
		f.Found = err.Error()
		f = f.level(Error, "the mesh cannot start on this server: check its version, JetStream settings and log")
		e.noJetStream = slices.ContainsFunc([]error{nats.ErrNoResponders, jetstream.ErrJetStreamNotEnabled, jetstream.ErrJetStreamNotEnabledForAccount, bus.ErrNoLeader},
			func(off error) bool { return errors.Is(err, off) })
		if errors.Is(err, bus.ErrNoLeader) {
			f.Advice = "two of the three servers must run and reach one another, and have room on their disks"
		} else if e.noJetStream {
			f.Advice = "if JetStream has worked before, NATS has turned it off because its disk is full: free the disk, then restart NATS; otherwise " + f.Advice
		}
	}
	return []Finding{f}, nil
}}

var checkNATSClock = check{"clock.nats", func(ctx context.Context, e *examination) ([]Finding, error) {
	began := time.Now()
	if stream, err := e.m.Events(ctx); err == nil {
		return []Finding{e.clockFinding("NATS", stream.CachedInfo().TimeStamp, began, time.Now())}, nil
	}
	began = time.Now()
	info, err := askUserInfo(ctx, e.m)
	if err != nil {
		return nil, err
	}
	return []Finding{e.clockFinding("NATS", info.Server.Time, began, time.Now())}, nil
}}

// userInfo is the NATS server's description of the connected user.
type userInfo natsrights.Info

func askUserInfo(ctx context.Context, m *mesh.Mesh) (userInfo, error) {
	info, err := natsconn.Of(m.JetStream()).UserInfo(ctx)
	if err != nil {
		return userInfo{}, fmt.Errorf("read this user's permissions ($SYS.REQ.USER.INFO): %w", err)
	}
	return userInfo(info), nil
}
