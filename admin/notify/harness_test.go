package notify_test

import (
	"context"
	"encoding/json"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/emersion/go-sasl"
	"github.com/emersion/go-smtp"
	"github.com/nats-io/nats.go"
	"github.com/prometheus/client_golang/prometheus"

	"jetmesh/admin/notify"
	"jetmesh/internal/engine"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/natstest"
	"jetmesh/mesh"
	hooks "jetmesh/webhook"
)

// newMesh is a NATS server with the mesh's streams.
func newMesh(t *testing.T) (*mesh.Mesh, *nats.Conn) {
	t.Helper()
	_, nc := natstest.Start(t)
	m := meshOn(t, nc)
	ctx, cancel := context.WithTimeout(t.Context(), meshtest.Patience)
	defer cancel()
	if err := engine.Of(m).Topology.ApplyTopology(ctx, meshtest.Topology); err != nil {
		t.Fatal(err)
	}
	return m, nc
}

func meshOn(t *testing.T, nc *nats.Conn) *mesh.Mesh {
	t.Helper()
	m, err := mesh.New(nc, mesh.Config{Logger: meshtest.Logger(t)})
	if err != nil {
		t.Fatal(err)
	}
	return m
}

// start runs a notifier until the test ends, or until stop is called.
func start(t *testing.T, cfg notify.Config, prepare ...func(*notify.Notifier)) (n *notify.Notifier, stop func()) {
	t.Helper()
	n, err := notify.New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	for _, p := range prepare {
		p(n)
	}
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	go func() {
		defer close(done)
		if err := n.Run(ctx); err != nil {
			t.Errorf("notifier: %v", err)
		}
	}()
	stop = sync.OnceFunc(func() { cancel(); <-done })
	t.Cleanup(stop)
	return n, stop
}

// again repeats what a busy server may refuse.
func again(t *testing.T, do func(ctx context.Context) error) {
	t.Helper()
	var err error
	defer func() {
		if err != nil {
			t.Logf("at last: %v", err)
		}
	}()
	meshtest.Await(t, "NATS", func() bool {
		ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
		defer cancel()
		err = do(ctx)
		return err == nil
	})
}

func create(t *testing.T, n *notify.Notifier, r notify.Rule) (made notify.Rule) {
	t.Helper()
	r.Enabled = true
	if r.Name == "" {
		r.Name = t.Name()
	}
	again(t, func(ctx context.Context) (err error) {
		made, err = n.Rules.Create(ctx, r, "test")
		return err
	})
	return made
}

// record stores a failure record as a handler does.
func record(t *testing.T, m *mesh.Mesh, r meshtype.Record) {
	t.Helper()
	if r.UpdatedAt.IsZero() {
		r.UpdatedAt = m.Now()
	}
	data, err := json.Marshal(r)
	if err != nil {
		t.Fatal(err)
	}
	again(t, func(ctx context.Context) error {
		_, err := m.JetStream().Publish(ctx, "$KV."+m.Names.FailuresBucket()+"."+r.Subscription+"."+r.EventID, data)
		return err
	})
}

func failed(id string) meshtype.Record {
	return meshtype.Record{EventID: id, Subscription: "billing", Source: "box", Consumer: "billing", EventType: "OrderPlaced", AggregateType: "Order", AggregateID: "O-1",
		Status: meshtype.RecordFailed, RetryCount: 1, MaxRetries: 3, ErrorCode: mesh.CodeError, ErrorMessage: "no stock"}
}

// calm waits until everything that failed was read, and everything to be told was.
func calm(t *testing.T, m *mesh.Mesh, notifiers ...*notify.Notifier) {
	t.Helper()
	meshtest.Await(t, "every failure to be told of", func() bool {
		for _, bucket := range []string{m.Names.FailuresBucket(), m.Names.CommandsBucket(), m.Names.FloorsBucket()} {
			c, err := m.JetStream().Consumer(t.Context(), "KV_"+bucket, mesh.NotifyDurable)
			if err != nil {
				return false
			}
			info, err := c.Info(t.Context())
			if err != nil || info.NumPending > 0 || info.NumAckPending > 0 {
				return false
			}
		}
		for _, n := range notifiers {
			if waits, err := n.Waits(t.Context()); err != nil || waits > 0 {
				return false
			}
		}
		return true
	})
}

// A receiver is a real HTTP server that remembers what it was sent.
type receiver struct {
	*httptest.Server
	mu     sync.Mutex
	got    []notify.Notification
	bodies []string
	answer func(n int) int // status of the nth request; nil: 200
}

func newReceiver(t *testing.T, answer func(n int) int) *receiver {
	r := &receiver{answer: answer}
	r.Server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		body, _ := io.ReadAll(req.Body)
		var about notify.Notification
		_ = json.Unmarshal(body, &about)
		r.mu.Lock()
		r.got = append(r.got, about)
		r.bodies = append(r.bodies, string(body))
		n := len(r.got)
		r.mu.Unlock()
		if r.answer != nil {
			w.WriteHeader(r.answer(n))
		}
	}))
	t.Cleanup(r.Close)
	return r
}

// of are the notifications about an event.
func (r *receiver) of(id string) (list []notify.Notification) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, n := range r.got {
		if n.BusinessID == id {
			list = append(list, n)
		}
	}
	return list
}

func (r *receiver) body(i int) string {
	r.mu.Lock()
	defer r.mu.Unlock()
	if i >= len(r.bodies) {
		return ""
	}
	return r.bodies[i]
}

func webhook(r *receiver) notify.Receiver {
	return notify.Receiver{Kind: notify.KindWebhook, Target: r.URL + "/hook"}
}

// httpClient is the one that the command uses, let through to this machine.
func httpClient(t *testing.T) notify.HTTPClient {
	t.Helper()
	c, err := hooks.NewClient(hooks.ClientConfig{AllowedHosts: []string{"127.0.0.1"}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.CloseIdleConnections)
	return c
}

// A mailbox is a real SMTP server that remembers what it was sent.
type mailbox struct {
	server   *smtp.Server
	address  string
	password string // of the user "jetmesh"; empty: nobody needs one

	mu    sync.Mutex
	mails []mailed
}

type mailed struct {
	from, to, text, user string
	tls                  bool
}

func (b *mailbox) start(t *testing.T, wrap func(net.Listener) net.Listener) {
	t.Helper()
	b.server.Backend = smtp.BackendFunc(func(c *smtp.Conn) (smtp.Session, error) {
		return &mailSession{box: b, conn: c}, nil
	})
	b.server.Domain = "mail.test"
	b.server.ReadTimeout = time.Minute
	b.server.WriteTimeout = time.Minute
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	b.address = l.Addr().String()
	if wrap != nil {
		l = wrap(l)
	}
	done := make(chan struct{})
	go func() { defer close(done); _ = b.server.Serve(l) }()
	t.Cleanup(func() { b.server.Close(); <-done })
}

func newMailbox(t *testing.T) *mailbox {
	b := &mailbox{server: smtp.NewServer(nil)}
	b.start(t, nil)
	return b
}

func (b *mailbox) about(id string) (list []mailed) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, m := range b.mails {
		if strings.Contains(m.text, id) {
			list = append(list, m)
		}
	}
	return list
}

type mailSession struct {
	box  *mailbox
	conn *smtp.Conn
	mail mailed
}

func (s *mailSession) AuthMechanisms() []string { return []string{sasl.Plain} }

func (s *mailSession) Auth(string) (sasl.Server, error) {
	return sasl.NewPlainServer(func(_, user, password string) error {
		if user != "jetmesh" || password != s.box.password {
			return smtp.ErrAuthFailed
		}
		s.mail.user = user
		return nil
	}), nil
}

func (s *mailSession) Reset() {}

func (s *mailSession) Logout() error { return nil }

func (s *mailSession) Mail(from string, _ *smtp.MailOptions) error {
	if s.box.password != "" && s.mail.user == "" {
		return smtp.ErrAuthRequired
	}
	s.mail.from = from
	_, s.mail.tls = s.conn.TLSConnectionState()
	return nil
}

func (s *mailSession) Rcpt(to string, _ *smtp.RcptOptions) error {
	s.mail.to = to
	return nil
}

func (s *mailSession) Data(r io.Reader) error {
	text, err := io.ReadAll(r)
	s.mail.text = string(text)
	s.box.mu.Lock()
	defer s.box.mu.Unlock()
	s.box.mails = append(s.box.mails, s.mail)
	return err
}

func mail(to string) notify.Receiver { return notify.Receiver{Kind: notify.KindEmail, Target: to} }

// counted is a notifier's metric of a sink and an outcome.
func counted(t *testing.T, n *notify.Notifier, sink, outcome string) float64 {
	t.Helper()
	reg := prometheus.NewRegistry()
	reg.MustRegister(n.Collector())
	families, err := reg.Gather()
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range families {
		for _, m := range f.GetMetric() {
			labels := map[string]string{}
			for _, l := range m.GetLabel() {
				labels[l.GetName()] = l.GetValue()
			}
			if f.GetName() == "jetmesh_notifications_total" && labels["sink"] == sink && labels["outcome"] == outcome {
				return m.GetCounter().GetValue()
			}
		}
	}
	return 0
}

const console = "https://mesh.example.com"

var anyUUID = regexp.MustCompile(`[0-9a-f]{8}(-[0-9a-f]{4}){3}`)

// A clock runs ahead of the real one.
type clock struct{ ahead atomic.Int64 }

func (c *clock) now() time.Time { return time.Now().Add(time.Duration(c.ahead.Load())) }

func (c *clock) drive(n *notify.Notifier) { n.SurveyByHand(c.now) }

func (c *clock) skip(d time.Duration) int64 { return c.ahead.Add(int64(d)) }

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func contains(t *testing.T, text string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(text, part) {
			t.Errorf("%q is missing in:\n%s", part, text)
		}
	}
}

type bankClosed struct{}

func (bankClosed) Error() string { return "closed" }

func (bankClosed) ErrorCode() string { return "bank_closed" }
