//go:build full

package inbox_test

import (
	"context"
	"errors"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"jetmesh/examples/partner/inbox"
	"jetmesh/internal/devserver/freeport"
	"jetmesh/internal/lab/testkit/leaktest"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/webhook"
)

func TestMain(m *testing.M) {
	os.Exit(leaktest.Run(func() int { return pgtest.Run(m) }))
}

const oldSecret, newSecret = "the old secret", "the new secret"

// newPartner is an inbox in a database of its own, which keeps the events' bodies.
func newPartner(t *testing.T) *inbox.Inbox {
	t.Helper()
	db := pgtest.Pool(t, nil)
	for range 2 { // as at a second start
		if err := inbox.Prepare(t.Context(), db); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := db.Exec(t.Context(), `create table effect (event text, type text, body text)`); err != nil {
		t.Fatal(err)
	}
	return &inbox.Inbox{DB: db, Secrets: []string{oldSecret, newSecret}, Receive: func(ctx context.Context, tx pgx.Tx, e inbox.Event) error {
		_, err := tx.Exec(ctx, `insert into effect values ($1, $2, $3)`, e.ID, e.Type, string(e.Body))
		return err
	}}
}

// checkEffects: each of these events had one.
func checkEffects(t *testing.T, db *pgxpool.Pool, ids ...string) {
	t.Helper()
	rows, _ := db.Query(t.Context(), `select event from effect where type = 'order.created' and body = '{"total":12}' order by event`)
	got, err := pgx.CollectRows(rows, pgx.RowTo[string])
	if err != nil || strings.Join(got, " ") != strings.Join(ids, " ") {
		t.Errorf("effects of %v, %v; want one of each of %v", got, err, ids)
	}
}

// send lets a mesh deliver events to url, signed with a secret.
func send(t *testing.T, url, secret string) *meshtest.Env {
	t.Helper()
	env := meshtest.New(t)
	env.Relay(outbox.RelayConfig{})
	env.Handle(webhook.Subscription(webhook.Config{
		Endpoint: webhook.Endpoint{
			URL: url, Secrets: []webhook.Secret{{Value: secret}}, AllowedHosts: []string{"127.0.0.1"}, ConnectTimeout: time.Minute, RequestTimeout: meshtest.Patience,
		},
		Backoff: mesh.Backoff{Base: 100 * time.Millisecond, Cap: 200 * time.Millisecond},
	}))
	return env
}

func TestEventHasOneEffectHoweverOftenItIsSent(t *testing.T) {
	t.Parallel()
	partner := newPartner(t)
	noDatabase, fails := *partner, *partner
	noDatabase.DB = pgtest.Pool(t, nil)
	noDatabase.DB.Close()
	fails.Receive = func(ctx context.Context, tx pgx.Tx, e inbox.Event) error {
		return errors.Join(partner.Receive(ctx, tx, e), errors.New("the printer is on fire"))
	}
	var requests atomic.Int32
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch requests.Add(1) {
		case 1:
			noDatabase.ServeHTTP(w, r)
		case 2:
			fails.ServeHTTP(w, r)
		case 3:
			partner.ServeHTTP(httptest.NewRecorder(), r)
			panic(http.ErrAbortHandler) // the answer is lost
		default:
			partner.ServeHTTP(w, r)
		}
	}))
	defer server.Close()
	env := send(t, server.URL+"/hooks?of=mesh", newSecret)
	id := env.Write(meshtest.Event("webhook"))[0].Row.ID
	if row := env.AwaitStatus(id, outbox.StatusDispatched); row.RetryCount != 3 || requests.Load() != 4 {
		t.Errorf("%d requests, %d retries; want 4 and 3", requests.Load(), row.RetryCount)
	}
	checkEffects(t, partner.DB, id)
}

func TestEventWaitsWhileThePartnerIsAway(t *testing.T) {
	t.Parallel()
	partner, address := newPartner(t), "127.0.0.1:"+strconv.Itoa(freeport.Take())
	env := send(t, "http://"+address, oldSecret)
	id := env.Write(meshtest.Event("webhook"))[0].Row.ID
	if row := env.AwaitStatus(id, outbox.StatusFailed); row.NextRetryAt == nil {
		t.Errorf("it does not come again: %s", row.ErrorMessage)
	}
	l, err := net.Listen("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	server := httptest.NewUnstartedServer(partner)
	server.Listener.Close()
	server.Listener = l
	server.Start()
	defer server.Close()
	env.AwaitStatus(id, outbox.StatusDispatched)
	checkEffects(t, partner.DB, id)
}

func TestWrongSecretIsRefused(t *testing.T) {
	t.Parallel()
	partner := newPartner(t)
	server := httptest.NewServer(partner)
	defer server.Close()
	env := send(t, server.URL, "a secret of somebody else")
	e := meshtest.Event("webhook")
	e.MaxAttempts = 1
	if row := env.AwaitStatus(env.Write(e)[0].Row.ID, outbox.StatusFailed); !strings.Contains(row.ErrorMessage, "401") {
		t.Errorf("it failed with %s", row.ErrorMessage)
	}
	checkEffects(t, partner.DB)
}

func TestRequestsAreRefusedUnlessSignedNow(t *testing.T) {
	t.Parallel()
	partner := newPartner(t)
	var wg sync.WaitGroup
	for _, request := range []struct {
		id     string
		secret string
		age    time.Duration
		status int
	}{
		{"1", oldSecret, 0, http.StatusNoContent},
		{"1", newSecret, 0, http.StatusNoContent}, // at once with the first
		{"2", newSecret, 4 * time.Minute, http.StatusNoContent},
		{"3", newSecret, 6 * time.Minute, http.StatusUnauthorized},
		{"4", "", 0, http.StatusUnauthorized},
	} {
		wg.Go(func() {
			body, sent := `{"total":12}`, time.Now().Add(-request.age).Unix()
			r := httptest.NewRequest("POST", "/hooks", strings.NewReader(body))
			r.Header.Set(webhook.HeaderEventID, request.id)
			r.Header.Set("Webhook-Event-Type", "order.created")
			r.Header.Set(webhook.HeaderTimestamp, strconv.FormatInt(sent, 10))
			if request.secret != "" {
				signature, err := webhook.Sign(request.secret, webhook.Message{Method: "POST", Path: "/hooks", Timestamp: sent, EventID: request.id, Body: []byte(body)})
				if err != nil {
					t.Error(err)
				}
				r.Header.Set(webhook.HeaderSignature, signature)
			}
			w := httptest.NewRecorder()
			partner.ServeHTTP(w, r)
			if w.Code != request.status {
				t.Errorf("%+v is answered %d %s", request, w.Code, w.Body)
			}
		})
	}
	wg.Wait()
	checkEffects(t, partner.DB, "1", "2")
}

func TestOldEventsAreForgottenAtTheStart(t *testing.T) {
	t.Parallel()
	db := newPartner(t).DB
	if _, err := db.Exec(t.Context(), `insert into inbox.event values ('old', now() - interval '91 days'), ('new', now() - interval '89 days')`); err != nil {
		t.Fatal(err)
	}
	if err := inbox.Prepare(t.Context(), db); err != nil {
		t.Fatal(err)
	}
	var left string
	if err := db.QueryRow(t.Context(), `select string_agg(id, ' ') from inbox.event`).Scan(&left); err != nil || left != "new" {
		t.Errorf("left is %s, %v", left, err)
	}
}
