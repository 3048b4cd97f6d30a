package natsconn

import (
	"context"
	"strings"

	"github.com/nats-io/nats.go"
)

// OfferedMaxPayload returns the max_payload that nc would have after a reconnect. NATS tells the limit only to new
// connections, so this opens one for a moment.
func OfferedMaxPayload(ctx context.Context, nc *nats.Conn) (int64, error) {
	o := &nc.Opts // not copied whole: its callbacks may change, and are not meant for the probe
	servers := append(strings.Fields(nc.ConnectedUrl()+" "+o.Url), o.Servers...)
	probe, err := nats.Options{
		Servers: servers, NoRandomize: true, InProcessServer: o.InProcessServer, Name: o.Name, Timeout: o.Timeout,
		Dialer: o.Dialer, CustomDialer: o.CustomDialer, SkipHostLookup: o.SkipHostLookup, ProxyPath: o.ProxyPath,
		WebSocketConnectionHeaders: o.WebSocketConnectionHeaders, WebSocketConnectionHeadersHandler: o.WebSocketConnectionHeadersHandler,
		Secure: o.Secure, TLSConfig: o.TLSConfig, TLSCertCB: o.TLSCertCB, RootCAsCB: o.RootCAsCB, TLSHandshakeFirst: o.TLSHandshakeFirst,
		User: o.User, Password: o.Password, UserInfo: o.UserInfo, Token: o.Token, TokenHandler: o.TokenHandler,
		UserJWT: o.UserJWT, Nkey: o.Nkey, SignatureCB: o.SignatureCB,
	}.Connect()
	if err != nil {
		return 0, err
	}
	defer probe.Close()
	ctx, cancel := context.WithTimeout(ctx, RequestTimeout)
	defer cancel()
	err = probe.FlushWithContext(ctx) // an account's limit follows the handshake
	return probe.MaxPayload(), err
}
