package settings

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/url"
	"strings"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/rs/zerolog"
	"github.com/spf13/pflag"

	"jetmesh/internal/natsx/natsconn"
	"jetmesh/internal/text/input"
	"jetmesh/mesh"
)

// NATSSettings hold the credentials and TLS settings for NATS. A user and password can be in the URL instead.
type NATSSettings struct {
	Keys, Ca, cert, key, nkey, Creds, inbox string

	Domain string // the JetStream domain

	user       string                 // the user whose key is read from the Keys folder; "" means admin
	roles      map[mesh.Role]*roleKey // separate keys for the roles of `jetmesh serve`
	flagPrefix string                 // prefix of the flags that set nkey and Creds, for error messages
}

func (n *NATSSettings) register(flags *pflag.FlagSet) {
	flags.StringVar(&n.Keys, "nats-keys", "", "folder with the roles' keys, written by jetmesh topology server (JETMESH_NATS_KEYS)")
	flags.StringVar(&n.Ca, "nats-ca", "", "CA certificates file for verifying NATS (JETMESH_NATS_CA; default: the system's)")
	flags.StringVar(&n.cert, "nats-cert", "", "client certificate file for NATS (JETMESH_NATS_CERT)")
	flags.StringVar(&n.key, "nats-key", "", "private key file of the client certificate (JETMESH_NATS_KEY)")
	flags.StringVar(&n.nkey, "nats-nkey", "", "NKEY seed file for logging in to NATS (JETMESH_NATS_NKEY)")
	flags.StringVar(&n.Creds, "nats-creds", "", "NATS credentials file, with a JWT and its seed (JETMESH_NATS_CREDS)")
	flags.StringVar(&n.inbox, "nats-inbox", "", "inbox prefix, such as _INBOX_relay, if the URL has no user (JETMESH_NATS_INBOX)")
	flags.StringVar(&n.Domain, "nats-domain", "", "JetStream domain of the mesh, if NATS is a leaf node (JETMESH_NATS_DOMAIN)")
}

func (n *NATSSettings) check() error {
	switch {
	case (n.cert == "") != (n.key == ""):
		return errors.New("--nats-cert and --nats-key must be given together")
	case n.nkey != "" && n.Creds != "":
		return errors.New("--nats-nkey and --nats-creds exclude each other: give one of them")
	case n.Keys != "" && n.Ca+n.nkey+n.Creds+n.inbox != "":
		return errors.New("--nats-keys holds certificate, key and inbox: leave out --nats-ca, --nats-nkey, --nats-creds and --nats-inbox")
	}
	return n.checkRoles()
}

// Options returns the NATS options for credentials and TLS. It reads the files now, so that a missing or unreadable
// file is reported as a usage error. Errors never show file contents.
func (n *NATSSettings) Options() ([]nats.Option, error) {
	opts, err := n.loadOptions()
	if err != nil {
		return nil, NewUsageError(err)
	}
	return opts, nil
}

func (n *NATSSettings) loadOptions() ([]nats.Option, error) {
	var opts []nats.Option
	if n.Keys != "" {
		opt, err := mesh.KeyFrom(n.Keys, cmp.Or(n.user, string(mesh.RoleAdmin)))
		if err != nil {
			return nil, fmt.Errorf("--nats-keys: %w", err)
		}
		opts = append(opts, opt)
	}
	if n.Ca != "" || n.cert != "" {
		opt, err := natsTLS(n.Ca, n.cert, n.key)
		if err != nil {
			return nil, err
		}
		opts = append(opts, opt)
	}
	if n.nkey != "" {
		opt, err := natsNkey(n.nkey)
		if err != nil {
			return nil, fmt.Errorf("--%snats-nkey: %s holds no user seed (a line that begins with SU): %w", n.flagPrefix, n.nkey, err)
		}
		opts = append(opts, opt)
	}
	if n.Creds != "" {
		if _, err := input.ReadText(n.Creds); err != nil {
			return nil, fmt.Errorf("--%snats-creds: %w", n.flagPrefix, err)
		}
		opts = append(opts, natsCredentials(n.Creds))
	}
	if n.inbox != "" {
		opts = append(opts, nats.CustomInboxPrefix(n.inbox))
	}
	return opts, nil
}

// loginRetryPeriod is how long refused logins are retried: a server may refuse briefly while it starts or reloads.
const loginRetryPeriod = 3 * time.Second

// ConnectNATS connects to NATS. It keeps waiting for an unreachable server, but gives up if the server keeps refusing
// the login.
func (s *Settings) ConnectNATS(ctx context.Context, log zerolog.Logger) (*nats.Conn, error) {
	nc, await, err := s.OpenNATS(log)
	if err != nil {
		return nil, err
	}
	if err := await(ctx); err != nil {
		nc.Close()
		return nil, err
	}
	return nc, nil
}

// OpenNATS starts connecting to NATS and returns at once. await blocks until the connection is established.
func (s *Settings) OpenNATS(log zerolog.Logger) (nc *nats.Conn, await func(context.Context) error, err error) {
	s.UseDev(NeedNATS)
	if s.NATSURL == "" {
		return nil, nil, errNoNATS
	}
	address, variable, login := s.NATSURL, VariableOf("nats-url"), s.NATS
	if s.operatorURL != "" {
		address, variable = s.operatorURL, VariableOf(AdminNATSURLFlag)
		login.inbox = "" // it is the relay's
	}
	opts, err := login.Options()
	if err != nil {
		return nil, nil, err
	}
	var lastDialErr atomic.Pointer[error] // why the latest attempt failed to reach a server
	nc, err = mesh.Connect(address, append(opts,
		nats.ErrorHandler(func(_ *nats.Conn, _ *nats.Subscription, err error) {
			if !errors.Is(err, nats.ErrPermissionViolation) { // the mesh reports a permission violation at the call that fails
				log.Warn().Err(err).Msg("NATS")
			}
		}),
		nats.ReconnectErrHandler(func(nc *nats.Conn, err error) { // store the dial error, for await to report
			lastDialErr.Store(&err)
			nc.Status() // synchronizes on the client's lock: the client overwrites the variable that it passed as err on its next attempt
		}),
	)...)
	if parse := (*url.Error)(nil); errors.As(err, &parse) {
		return nil, nil, NewUsageError(errors.New("the NATS URL cannot be parsed: it must look like nats://user:password@host:4222"))
	}
	if err != nil {
		return nil, nil, explainConnectError(err, variable)
	}
	return nc, func(ctx context.Context) error {
		began := time.Now()
		for waited := false; !nc.IsConnected(); waited = true {
			cause := nc.LastError()
			if err := lastDialErr.Load(); cause == nil && err != nil {
				cause = *err
			}
			if isRefusal(cause) && time.Since(began) > loginRetryPeriod {
				return explainConnectError(cause, variable)
			}
			if !waited {
				log.Warn().AnErr("error", cause).Msg("NATS does not answer yet, waiting")
			}
			select {
			case <-ctx.Done():
				return gaveUpError(cause, ctx.Err(), variable)
			case <-time.After(100 * time.Millisecond):
			}
		}
		return nil
	}, nil
}

// gaveUpError returns the error for a connection that was still not established when the context ended.
func gaveUpError(cause, ctxErr error, variable string) error {
	if isRefusal(cause) {
		return explainConnectError(cause, variable)
	}
	if cause == nil {
		cause = errors.New("no answer")
	}
	advice := "is it running there? Check host and port in " + variable
	if natsconn.AtConnectionLimit(cause) {
		advice = natsconn.ConnectionLimitAdvice
	}
	return &rewordedError{fmt.Sprintf("connect to NATS: %v; %s", cause, advice), errors.Join(ctxErr, cause)}
}

// isRefusal distinguishes login and certificate errors from an unreachable server.
func isRefusal(err error) bool {
	var verify *tls.CertificateVerificationError
	var alert tls.AlertError
	var remote *net.OpError // a TLS alert from the server
	return errors.Is(err, nats.ErrAuthorization) || errors.Is(err, nats.ErrAuthExpired) || errors.Is(err, nats.ErrSecureConnRequired) ||
		errors.Is(err, nats.ErrSecureConnWanted) || closedAfterHandshake(err) || errors.As(err, &verify) || errors.As(err, &alert) ||
		errors.As(err, &remote) && remote.Op == "remote error" || natsconn.ExplainLongLogin(err) != nil
}

// closedAfterHandshake reports whether the server closed the connection right after the TLS handshake. A rejected
// client certificate looks like this when the connection drops before the TLS alert is read.
func closedAfterHandshake(err error) bool {
	return errors.Is(err, nats.ErrTLS) && strings.Contains(err.Error(), "after TLS handshake")
}

// explainConnectError adds the setting to check to a connection error. The NATS client's errors contain no secrets.
func explainConnectError(err error, variable string) error {
	var verify *tls.CertificateVerificationError
	switch {
	case err == nil:
		return nil
	case errors.Is(err, nats.ErrAuthorization):
		return fmt.Errorf("connect to NATS: the server does not accept the user, its password or its NKEY (%s, --nats-nkey, --nats-creds): %w", variable, err)
	case natsconn.ExplainLongLogin(err) != nil:
		return fmt.Errorf("connect to NATS: %w", natsconn.ExplainLongLogin(err))
	case errors.As(err, &verify):
		return fmt.Errorf("connect to NATS: the server's certificate is not signed by a trusted CA (--nats-ca): %w", err)
	case errors.Is(err, nats.ErrSecureConnRequired), closedAfterHandshake(err), strings.Contains(err.Error(), "certificate required"), strings.Contains(err.Error(), "bad certificate"):
		return fmt.Errorf("connect to NATS: the server requires a client certificate (--nats-cert and --nats-key): %w", err)
	}
	return fmt.Errorf("connect to NATS: %w", err)
}

var errNoNATS = NewUsageError(errors.New("which NATS? Give --nats-url or set JETMESH_NATS_URL"))
