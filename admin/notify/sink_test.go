//go:build full

package notify_test

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"net"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/emersion/go-smtp"
	"github.com/rs/zerolog"

	"jetmesh/admin/notify"
	"jetmesh/internal/lab/testkit/logtest"
	"jetmesh/internal/lab/testkit/meshtest"
)

// A dead webhook and a dead mail server delay no other receiver: what the others are told comes while those are still hanging.
//
//test:race
func TestDeadReceiverDelaysNoOther(t *testing.T) {
	t.Parallel()
	m, _ := newMesh(t)
	hang := make(chan struct{})
	dead := newReceiver(t, func(int) int { <-hang; return 200 })
	silent, err := net.Listen("tcp", "127.0.0.1:0") // nobody accepts
	if err != nil {
		t.Fatal(err)
	}
	defer silent.Close()
	defer close(hang)
	alive := newReceiver(t, nil)
	n, _ := start(t, notify.Config{Mesh: m, HTTP: httpClient(t), Timeout: 30 * time.Second, Logger: zerolog.Nop(),
		SMTP: notify.SMTP{Address: silent.Addr().String(), TLS: notify.TLSNone, From: "mesh@example.com"}})
	create(t, n, notify.Rule{Source: notify.SourceDispatchFailed, Receivers: []notify.Receiver{webhook(dead), mail("ops@example.com"), webhook(alive), {Kind: notify.KindSubject}}})
	ids := []string{"e1", "e2", "e3", "e4", "e5"}
	for _, id := range ids {
		again(t, func(ctx context.Context) error {
			return n.Notify(ctx, notify.Notification{Source: notify.SourceDispatchFailed, Consumer: "billing", BusinessID: id})
		})
	}
	for _, id := range ids {
		meshtest.Await(t, "event "+id, func() bool { return len(alive.of(id)) == 1 })
	}
	meshtest.Await(t, "messages in the stream", func() bool {
		s, err := m.JetStream().Stream(t.Context(), m.Names.NotificationsStream())
		return err == nil && s.CachedInfo().State.Msgs == uint64(len(ids))
	})
	if got := counted(t, n, notify.KindEmail, "sent") + counted(t, n, notify.KindWebhook, "failed"); got != 0 {
		t.Errorf("dead receivers came to an end: %v", got)
	}
	msg, err := m.JetStream().Stream(t.Context(), m.Names.NotificationsStream())
	if err != nil {
		t.Fatal(err)
	}
	raw, err := msg.GetLastMsgForSubject(t.Context(), "mesh.notifications.outbox.dispatch-failed")
	var about notify.Notification
	if err != nil || json.Unmarshal(raw.Data, &about) != nil || about.Consumer != "billing" || about.ID == "" || raw.Header.Get("Nats-Msg-Id") != about.ID {
		t.Errorf("in the stream: %+v, %v", raw, err)
	}
}

// A receiver that fails is tried again, with the same id, until it accepts; what it refuses for good is not, is logged without the
// URL, and counted.
func TestFailingReceiverIsTriedAgain(t *testing.T) {
	defer notify.QuickRetries()()
	m, _ := newMesh(t)
	flaky := newReceiver(t, func(n int) int { return map[bool]int{true: 503, false: 204}[n <= 2] })
	gone := newReceiver(t, func(int) int { return 404 })
	var log logtest.Log
	n, _ := start(t, notify.Config{Mesh: m, HTTP: httpClient(t), Logger: zerolog.New(&log).Level(zerolog.WarnLevel)})
	secret := notify.Receiver{Kind: notify.KindWebhook, Target: gone.URL + "/hook/s3cr3t?token=t0k3n"}
	create(t, n, notify.Rule{Source: notify.SourceDispatchFailed, Receivers: []notify.Receiver{webhook(flaky), secret}})
	record(t, m, failed("e1"))
	meshtest.Await(t, "three attempts", func() bool { return len(flaky.of("e1")) == 3 })
	calm(t, m, n)
	got := flaky.of("e1")
	if len(got) != 3 || got[0].ID == "" || got[0].ID != got[1].ID || got[1].ID != got[2].ID {
		t.Errorf("got %+v, want three attempts with the same id", got)
	}
	if len(gone.of("e1")) != 1 || counted(t, n, notify.KindWebhook, "failed") != 1 || counted(t, n, notify.KindWebhook, "sent") != 1 || counted(t, n, notify.KindWebhook, "retried") != 2 {
		t.Errorf("%d attempts at what answers 404; failed %v, sent %v", len(gone.of("e1")), counted(t, n, notify.KindWebhook, "failed"), counted(t, n, notify.KindWebhook, "sent"))
	}
	if text := log.String(); !strings.Contains(text, "a notification was not sent, and is given up") || strings.Contains(text, "s3cr3t") || strings.Contains(text, "t0k3n") {
		t.Errorf("the log says %s", text)
	}
}

// A redirect is not followed, and one refusal too many is the end.
func TestAttemptsAreBounded(t *testing.T) {
	defer notify.QuickRetries()()
	m, _ := newMesh(t)
	down := newReceiver(t, func(int) int { return 500 })
	n, _ := start(t, notify.Config{Mesh: m, HTTP: httpClient(t), Attempts: 3, Logger: zerolog.Nop()})
	create(t, n, notify.Rule{Source: notify.SourceDispatchFailed, Receivers: []notify.Receiver{webhook(down)}})
	record(t, m, failed("e1"))
	meshtest.Await(t, "the end", func() bool { return counted(t, n, notify.KindWebhook, "failed") == 1 })
	calm(t, m, n)
	if got := len(down.of("e1")); got != 3 {
		t.Errorf("got %d attempts, want 3", got)
	}
}

// Mail goes by STARTTLS and by TLS, with a password; a server without TLS is not given one, nor the mail.
func TestMailIsSentPrivately(t *testing.T) {
	t.Parallel()
	m, _ := newMesh(t)
	web := httptest.NewTLSServer(nil) // for its certificate, which is good for 127.0.0.1
	defer web.Close()
	ours := &tls.Config{Certificates: web.TLS.Certificates}
	theirs := &tls.Config{RootCAs: x509.NewCertPool()}
	theirs.RootCAs.AddCert(web.Certificate())
	for name, test := range map[string]struct {
		server   *tls.Config
		insecure bool // a password is taken without TLS
		wrap     func(net.Listener) net.Listener
		smtp     notify.SMTP
		sent     bool
	}{
		"STARTTLS":                {server: ours, smtp: notify.SMTP{TLSConfig: theirs}, sent: true},
		"TLS from the beginning":  {wrap: func(l net.Listener) net.Listener { return tls.NewListener(l, ours) }, smtp: notify.SMTP{TLS: notify.TLSFirst, TLSConfig: theirs}, sent: true},
		"no TLS where it must be": {insecure: true, smtp: notify.SMTP{TLSConfig: theirs}},
		"a strange certificate":   {server: ours},
		"another password":        {server: ours, smtp: notify.SMTP{TLSConfig: theirs, Password: "wr0ng"}},
	} {
		box := &mailbox{server: smtp.NewServer(nil), password: "s3cr3t"}
		box.server.TLSConfig = test.server
		box.server.AllowInsecureAuth = test.insecure
		box.start(t, test.wrap)
		cfg := test.smtp
		cfg.Address = box.address
		cfg.Username = "jetmesh"
		cfg.Password = cmp.Or(cfg.Password, "s3cr3t")
		cfg.From = "Mesh <mesh@example.com>"
		n, err := notify.New(notify.Config{Mesh: m, SMTP: cfg, Timeout: time.Minute, Logger: zerolog.Nop()})
		if err != nil {
			t.Fatal(err)
		}
		results := n.Test(t.Context(), notify.Rule{ID: "rule-1", Name: "n", Source: notify.SourceDispatchFailed, Receivers: []notify.Receiver{mail("ops@example.com")}})
		mails := box.about("test")
		if (results[0].Err == nil) != test.sent || (len(mails) == 1) != test.sent {
			t.Errorf("%s: got %v and %d mails, want sent: %t", name, results[0].Err, len(mails), test.sent)
		}
		if test.sent && len(mails) == 1 && (!mails[0].tls && test.wrap == nil || mails[0].user != "jetmesh" || mails[0].from != "mesh@example.com" || !strings.Contains(mails[0].text, "Message-ID: <test-rule-1-")) {
			t.Errorf("%s: got %+v, want a test mail over TLS from mesh@example.com, as user jetmesh", name, mails[0])
		}
		if results[0].Err != nil && (strings.Contains(results[0].Err.Error(), "s3cr3t") || strings.Contains(results[0].Err.Error(), "wr0ng")) {
			t.Errorf("%s: the password is shown: %v", name, results[0].Err)
		}
	}
}

// A chat is sent text, and whoever writes an error cannot write the mail's headers.
func TestTextIsForPeople(t *testing.T) {
	t.Parallel()
	m, _ := newMesh(t)
	chat, box := newReceiver(t, nil), newMailbox(t)
	n, _ := start(t, notify.Config{Mesh: m, HTTP: httpClient(t), SMTP: notify.SMTP{Address: box.address, TLS: notify.TLSNone, From: "mesh@example.com"}, Logger: meshtest.Logger(t)})
	to := webhook(chat)
	to.Format = notify.FormatText
	create(t, n, notify.Rule{Source: notify.SourceSagaDead, Receivers: []notify.Receiver{to, mail("ops@example.com")}})
	again(t, func(ctx context.Context) error {
		return n.Notify(ctx, notify.Notification{Source: notify.SourceSagaDead, BusinessID: "saga-7\r\nBcc: all@example.com", Type: "Checkout", ErrorCode: "stuck", ErrorMessage: "a\nb"})
	})
	meshtest.Await(t, "both", func() bool { return chat.body(0) != "" && len(box.about("saga-7")) == 1 })
	var said struct{ Text string }
	if err := json.Unmarshal([]byte(chat.body(0)), &said); err != nil || !strings.HasPrefix(said.Text, "saga.dead Checkout saga-7  Bcc: all@example.com (stuck)\n") || !strings.Contains(said.Text, "see: /outbox") {
		t.Errorf("the chat is told %s (%v)", chat.body(0), err)
	}
	head, _, _ := strings.Cut(box.about("saga-7")[0].text, "\r\n\r\n")
	if strings.Contains(head, "\nBcc:") {
		t.Errorf("the mail's headers: %s", head)
	}
}
