package notify

import (
	"context"
	"crypto/tls"
	"encoding/base64"
	"errors"
	"fmt"
	"net"
	netmail "net/mail"
	"strconv"
	"strings"

	"github.com/wneessen/go-mail"

	"jetmesh/internal/text/setting"
	"jetmesh/mesh"
)

// TLS modes for the connection to an SMTP server.
const (
	TLSStart = "starttls" // upgrade with STARTTLS; fail if the server does not offer it
	TLSFirst = "tls"      // implicit TLS from the first byte
	TLSNone  = "none"     // no encryption; a password is sent only to loopback addresses
)

// SMTP holds the settings of the mail server.
type SMTP struct {
	Address  string // host:port; empty disables mail
	TLS      string // default starttls
	Username string // empty means no authentication
	Password string
	From     string // the sender's address; required

	// TLSConfig configures TLS. The default verifies the host's name against the system's root certificates.
	TLSConfig *tls.Config
}

func (s *SMTP) normalize() error {
	if s.Address == "" {
		return nil
	}
	var errs []error
	wrong := func(field, reason string) { errs = append(errs, &mesh.FieldError{Field: field, Reason: reason}) }
	host, port, err := net.SplitHostPort(s.Address)
	if n, numErr := strconv.Atoi(port); err != nil || host == "" || numErr != nil || n < 1 || n > 65535 {
		wrong("smtpAddress", "must be host:port, like mail.example.com:587")
	}
	if s.TLS == "" {
		s.TLS = TLSStart
	}
	if s.TLS != TLSStart && s.TLS != TLSFirst && s.TLS != TLSNone {
		wrong("smtpTls", "must be starttls, tls or none")
	}
	if a, err := netmail.ParseAddress(s.From); err != nil || strings.ContainsAny(s.From, "\r\n") {
		wrong("smtpFrom", "must be the sender's address, like jetmesh@example.com")
	} else {
		s.From = a.String()
	}
	if s.Password != "" && s.Username == "" {
		wrong("smtpUsername", "is required with a password")
	}
	return errors.Join(errs...)
}

// emailSink opens a new connection for each mail, because mails are rare.
type emailSink struct{ smtp SMTP }

func (s emailSink) missingSetting() error {
	if s.smtp.Address == "" {
		return errors.New("this server has no " + setting.Name("SMTP.Address", "--smtp-address"))
	}
	return nil
}

func (s emailSink) send(ctx context.Context, to *Receiver, m message) error {
	msg := mail.NewMsg(mail.WithNoDefaultUserAgent())
	if err := errors.Join(msg.From(s.smtp.From), msg.To(to.Target)); err != nil {
		return mesh.Permanent(fmt.Errorf("write a mail: %w", err))
	}
	msg.Subject("[jetmesh] " + oneLine(m.Alert.Title))
	from, _ := netmail.ParseAddress(s.smtp.From)
	_, domain, _ := strings.Cut(from.Address, "@")
	msg.SetMessageIDWithValue(m.id() + "@" + domain)                             // lets mail clients detect a duplicate
	msg.SetGenHeader(mail.HeaderReferences, "<"+m.Alert.Incident+"@"+domain+">") // threads the mails of an incident
	msg.SetDateWithValue(m.Alert.At)
	msg.SetBulk()
	msg.SetBodyString(mail.TypeTextPlain, m.text())
	client, err := s.client(ctx)
	if err != nil {
		return mesh.Permanent(err)
	}
	if err := client.DialAndSendWithContext(ctx, msg); err != nil && !msg.IsDelivered() {
		return s.smtp.sendError(err)
	}
	return nil
}

func (s emailSink) client(ctx context.Context) (*mail.Client, error) {
	host, portText, _ := net.SplitHostPort(s.smtp.Address)
	port, _ := strconv.Atoi(portText)
	cfg := &tls.Config{ServerName: host, MinVersion: tls.VersionTLS12}
	if s.smtp.TLSConfig != nil {
		cfg = s.smtp.TLSConfig.Clone()
		if cfg.ServerName == "" {
			cfg.ServerName = host
		}
	}
	opts := []mail.Option{mail.WithPort(port), mail.WithTLSConfig(cfg), mail.WithDialContextFunc(s.dial(ctx, cfg)), mail.WithoutNoop()}
	switch s.smtp.TLS {
	case TLSFirst:
		opts = append(opts, mail.WithSSL())
	case TLSNone:
		opts = append(opts, mail.WithTLSPolicy(mail.NoTLS))
	default:
		opts = append(opts, mail.WithTLSPolicy(mail.TLSMandatory))
	}
	if s.smtp.Username != "" {
		// Prefer PLAIN and LOGIN: servers often offer challenge mechanisms that their password store cannot serve. The
		// NoEnc variants are needed because the client cannot tell that our dialer's connection is encrypted, so we
		// check that ourselves.
		auth := mail.WithOpportunisticSMTPAuth(mail.SMTPAuthPlainNoEnc, mail.SMTPAuthLoginNoEnc)
		if !s.smtp.canSendPassword() {
			auth = mail.WithSMTPAuth(mail.SMTPAuthAutoDiscover) // only mechanisms that do not send the password
		}
		opts = append(opts, auth, mail.WithUsername(s.smtp.Username), mail.WithPassword(s.smtp.Password))
	}
	client, err := mail.NewClient(host, opts...)
	if err != nil {
		return nil, fmt.Errorf("set up SMTP: %w", err)
	}
	return client, nil
}

// dial returns a dialer whose connections close when ctx ends. The mail client limits each step, but not the total
// time.
func (s emailSink) dial(ctx context.Context, cfg *tls.Config) mail.DialContextFunc {
	return func(dialing context.Context, network, address string) (net.Conn, error) {
		var conn net.Conn
		var err error
		if s.smtp.TLS == TLSFirst {
			conn, err = (&tls.Dialer{Config: cfg}).DialContext(dialing, network, address)
		} else {
			conn, err = (&net.Dialer{}).DialContext(dialing, network, address)
		}
		if err != nil {
			return nil, err
		}
		return &contextConn{conn, context.AfterFunc(ctx, func() { conn.Close() })}, nil
	}
}

type contextConn struct {
	net.Conn
	stop func() bool
}

func (c *contextConn) Close() error {
	c.stop()
	return c.Conn.Close()
}

// sendError converts a send error: it removes the password from the text, and marks 5xx replies as permanent.
func (s *SMTP) sendError(err error) error {
	if errors.Is(err, mail.ErrNoSupportedAuthDiscovered) && !s.canSendPassword() {
		return errors.New("mail: the password is not sent without TLS: set " + setting.Name("SMTP.TLS", "--smtp-tls") + " to starttls or tls")
	}
	if errors.Is(err, mail.ErrNoSupportedAuthDiscovered) {
		return errors.New("mail: the server offers no login with a password: use a relay that does, or one that needs no " +
			setting.Name("SMTP.Username", "--smtp-username"))
	}
	encode := func(text string) string { return base64.StdEncoding.EncodeToString([]byte(text)) }
	why := redactedReason(err.Error(), s.Password, encode(s.Password), encode("\x00"+s.Username+"\x00"+s.Password))
	if send := (*mail.SendError)(nil); errors.As(err, &send) && !send.IsTemp() && send.ErrorCode() >= 500 {
		return mesh.Permanent(fmt.Errorf("the mail server answered %d: %s", send.ErrorCode(), why))
	}
	if why == err.Error() {
		return fmt.Errorf("mail: %w", err)
	}
	return errors.New("mail: " + why)
}

// canSendPassword reports whether a plain password may be sent: the connection uses TLS, or the server is on loopback.
func (s *SMTP) canSendPassword() bool {
	host, _, _ := net.SplitHostPort(s.Address)
	return s.TLS != TLSNone || host == "localhost" || net.ParseIP(host).IsLoopback()
}
