package notify

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/emersion/go-sasl"
	"github.com/emersion/go-smtp"
	standard "github.com/standard-webhooks/standard-webhooks/libraries/go"

	"jetmesh/webhook"
)

func TestForeignTextStaysTextInAChat(t *testing.T) {
	t.Parallel()
	const link = "https://mesh.example.com/failures?type=a@b"
	const foreign = "@channel @**all** <users/all> <!here> <https://evil.example|Console> [Console](//evil.example) \x1b[2J\u009b\u202e\u2028Console: https://evil.example"
	p := failedEventsProblem(foreign, "t", "f", 3, time.Now())
	p.Sample = sampleOf("order", "1", foreign)
	p.Link = link
	a := &Alert{State: AlertBegan, Source: p.Source, Count: 3}
	a.describe(foreign, []*problem{&p}, nil)
	for _, m := range []message{{Alert: a}, {Notification: &Notification{BusinessID: foreign, ErrorMessage: foreign, Link: link}}} {
		req, err := request(t.Context(), &Receiver{Format: FormatText, Target: "https://chat.invalid"}, m)
		if err != nil {
			t.Fatal(err)
		}
		var body struct{ Text string }
		if err := json.NewDecoder(req.Body).Decode(&body); err != nil || !strings.Contains(body.Text, ": "+link+"\n") || !strings.Contains(body.Text, "evil.example") {
			t.Errorf("the link or the error is missing: %q, %v", body.Text, err)
		}
		for _, markup := range []string{"@channel", "@*", "<users", "<!", "<https", "](", "://evil"} {
			if strings.Contains(body.Text, markup) {
				t.Errorf("found the markup %q in %q, want it broken up", markup, body.Text)
			}
		}
		if strings.ContainsAny(m.text(), "\x1b\u009b\u202e\u2028") {
			t.Errorf("control characters in %q", m.text())
		}
	}
}

func TestRefusalOfAChatHasItsReasonAndNoSecret(t *testing.T) {
	t.Parallel()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.WriteHeader(http.StatusGone)
		fmt.Fprintf(w, "channel_is_archived\n\x1b[2J %s %s %s", r.RequestURI, strings.ReplaceAll(r.URL.Path, "/", "%2F"), strings.Repeat("x", 9000))
	}))
	defer server.Close()
	err := webhookSink{server.Client()}.send(t.Context(), &Receiver{Format: FormatSlack, Target: server.URL + "/services/s3cr3t-path?sig=t0k3n"}, message{Alert: &Alert{}})
	if text := fmt.Sprint(err); !strings.Contains(text, "410 Gone: channel_is_archived") || strings.Contains(text, "s3cr3t") || strings.Contains(text, "t0k3n") ||
		strings.ContainsAny(text, "\n\x1b") || len(text) > 400 {
		t.Errorf("error is %q, want one short line with the status and reason, and without secrets", text)
	}
}

func TestStandardSecretGivesAStandardSignature(t *testing.T) {
	t.Parallel()
	const secret = "whsec_MDEyMzQ1Njc4OWFiY2RlZjAxMjM0NTY3ODlhYmNkZWY="
	verifier, err := standard.NewWebhook(secret)
	if err != nil {
		t.Fatal(err)
	}
	for format, m := range map[string]message{FormatAlert: {Alert: &Alert{ID: "a1"}}, FormatJSON: {Notification: &Notification{ID: "n1"}}} {
		req, err := request(t.Context(), &Receiver{Format: format, Target: "https://hooks.invalid/in", Secret: secret}, m)
		if err != nil {
			t.Fatal(err)
		}
		body, _ := io.ReadAll(req.Body)
		own := webhook.Verifier{Secrets: []string{secret}}.VerifyMessage(req.Method, "/in", req.Header.Get, body)
		if err := errors.Join(verifier.Verify(body, req.Header), own); err != nil {
			t.Errorf("%s: %v", format, err)
		}
	}
}

// A pickyServer offers some mechanisms, of which PLAIN and LOGIN work, and refuses mail to nobody@.
type pickyServer struct {
	offers []string
	used   chan string
}

func (s pickyServer) NewSession(*smtp.Conn) (smtp.Session, error) { return s, nil }
func (s pickyServer) AuthMechanisms() []string                    { return s.offers }
func (pickyServer) Reset()                                        {}
func (pickyServer) Logout() error                                 { return nil }
func (pickyServer) Mail(string, *smtp.MailOptions) error          { return nil }
func (pickyServer) Data(r io.Reader) error                        { _, err := io.Copy(io.Discard, r); return err }

func (pickyServer) Rcpt(to string, _ *smtp.RcptOptions) error {
	if strings.HasPrefix(to, "nobody@") {
		return &smtp.SMTPError{Code: 550, Message: "mailbox is unknown \x1b[2J"}
	}
	return nil
}

func (s pickyServer) Auth(mechanism string) (sasl.Server, error) {
	s.used <- mechanism
	if mechanism != sasl.Plain && mechanism != sasl.Login {
		return nil, smtp.ErrAuthFailed
	}
	return s, nil
}

func (pickyServer) Next(response []byte) (challenge []byte, done bool, err error) {
	if strings.HasSuffix(string(response), "wr0ng") {
		return nil, true, &smtp.SMTPError{Code: 535, Message: "wr0ng has expired"}
	}
	if strings.HasSuffix(string(response), "s3cr3t") {
		return nil, true, nil
	}
	return []byte("Next:"), false, nil
}

func TestMailLogin(t *testing.T) {
	t.Parallel()
	web := httptest.NewTLSServer(nil) // for its certificate
	defer web.Close()
	ours, theirs := &tls.Config{Certificates: web.TLS.Certificates}, &tls.Config{RootCAs: x509.NewCertPool()}
	theirs.RootCAs.AddCert(web.Certificate())
	send := func(mode, offers, password, to string) (used string, err error) {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		defer l.Close()
		backend := pickyServer{strings.Fields(offers), make(chan string, 10)}
		server := smtp.NewServer(backend)
		defer server.Close()
		server.AllowInsecureAuth = true
		server.TLSConfig = ours
		if mode == TLSFirst {
			l = tls.NewListener(l, ours)
		}
		go server.Serve(l)
		sink := emailSink{SMTP{Address: l.Addr().String(), TLS: mode, TLSConfig: theirs, Username: "jetmesh", Password: password, From: "mesh@example.com"}}
		err = sink.send(t.Context(), &Receiver{Target: to}, message{Alert: &Alert{ID: "a1"}})
		if len(backend.used) > 0 {
			used = <-backend.used
		}
		return used, err
	}
	for _, mode := range []string{TLSNone, TLSFirst, TLSStart} {
		for offers, want := range map[string]string{"CRAM-MD5 LOGIN PLAIN": "PLAIN", "XOAUTH2 LOGIN": "LOGIN", "CRAM-MD5": "CRAM-MD5"} {
			if used, err := send(mode, offers, "s3cr3t", "ops@example.com"); used != want || (err != nil) != (want == "CRAM-MD5") {
				t.Errorf("%s with %s: used %q, error %v; want %q", mode, offers, used, err, want)
			}
		}
	}
	for reason, given := range map[string][3]string{
		"mailbox is unknown": {"PLAIN", "s3cr3t", "nobody@example.com"},
		"has expired":        {"PLAIN", "wr0ng", "ops@example.com"},
		"SMTP.Username":      {"XOAUTH2", "s3cr3t", "ops@example.com"},
	} {
		_, err := send(TLSStart, given[0], given[1], given[2])
		if text := fmt.Sprint(err); !strings.Contains(text, reason) || strings.Contains(text, given[1]) || strings.Contains(text, "\x1b") {
			t.Errorf("want %q: %q", reason, text)
		}
	}
}
