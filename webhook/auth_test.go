package webhook_test

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/mesh"
	"jetmesh/webhook"
)

func TestEndpointHasItsOwnCAAndClientCertificate(t *testing.T) {
	t.Parallel()
	s := httptest.NewUnstartedServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	s.TLS = &tls.Config{ClientAuth: tls.RequireAnyClientCert}
	s.Config.ErrorLog = log.New(io.Discard, "", 0)
	s.StartTLS()
	defer s.Close()
	der, err := x509.MarshalPKCS8PrivateKey(s.TLS.Certificates[0].PrivateKey)
	if err != nil {
		t.Fatal(err)
	}
	cert := string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: s.Certificate().Raw}))
	key := string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der}))
	e := endpoint(s.URL)
	for i, settings := range []*webhook.TLS{{CA: cert, Certificate: cert, Key: key}, {CA: cert}, {Certificate: cert, Key: key}, nil} {
		e.TLS = settings
		if a := send(t, e, meshtest.Event("webhook")); (a.Err == nil) != (i == 0) {
			t.Errorf("case %d: got %v, want success only in case 0", i, a.Err)
		}
	}
	e.TLS = &webhook.TLS{CA: "none", Certificate: cert}
	if err := e.Validate(); err == nil || !strings.Contains(err.Error(), "tls.ca") || !strings.Contains(err.Error(), "tls.key") {
		t.Errorf("Validate = %v, want errors for tls.ca and tls.key", err)
	}
}

func TestOAuthTokenIsKeptUntilItIsRejected(t *testing.T) {
	t.Parallel()
	issuer := newReceiver(t, func(w http.ResponseWriter, r *http.Request, n int) {
		if _, password, _ := r.BasicAuth(); password != "s3cr3t" {
			http.Error(w, "wrong: "+password, http.StatusUnauthorized)
			return
		}
		w.Header().Set("Content-Type", "application/json")
		fmt.Fprintf(w, `{"access_token":"s3cr3t-token-%d","token_type":"bearer","expires_in":3600}`, n)
	})
	r := newReceiver(t, func(w http.ResponseWriter, r *http.Request, n int) {
		if status, rejects := map[int]int{2: http.StatusUnauthorized, 4: http.StatusForbidden}[n]; rejects {
			http.Error(w, "revoked: "+r.Header.Get("Authorization"), status)
		}
	})
	e := endpoint(r.URL)
	e.OAuth = &webhook.OAuth{TokenURL: issuer.URL, ClientID: "shop", ClientSecret: "s3cr3t"}
	client, err := webhook.NewClient(webhook.ClientConfig{AllowedHosts: e.AllowedHosts})
	if err != nil {
		t.Fatal(err)
	}
	defer client.CloseIdleConnections()
	sender, err := webhook.NewSender(webhook.TapConfig{Name: "a", Endpoint: e, Observe: func(a *webhook.Attempt) {
		if logged := fmt.Sprint(a, a.Err, a.RequestHeaders()); strings.Contains(logged, "s3cr3t") {
			t.Errorf("the token is logged: %s", logged)
		}
	}}, client, webhook.State{})
	if err != nil {
		t.Fatal(err)
	}
	for i, want := range []string{"1", "1", "2", "2", "3"} {
		err := sender.Handle(t.Context(), mesh.Delivery[[]byte]{Event: meshtest.Event("webhook")})
		if got := r.all()[i].Header.Get("Authorization"); got != "Bearer s3cr3t-token-"+want || (err != nil) != (i%2 == 1) {
			t.Errorf("request %d: Authorization %q, error %v; want token %s, and an error only for requests 1 and 3", i, got, err, want)
		}
	}
	for want, credentials := range map[string]*webhook.OAuth{
		"answered 401": {TokenURL: issuer.URL, ClientID: "shop", ClientSecret: "old-s3cr3t"},
		"not public":   {TokenURL: strings.Replace(issuer.URL, "127.0.0.1", "localhost", 1), ClientID: "shop", ClientSecret: "s3cr3t"},
	} {
		e.OAuth = credentials
		if a := send(t, e, meshtest.Event("webhook")); codeOf(a.Err) != webhook.CodeOAuth || !strings.Contains(a.Err.Error(), want) || strings.Contains(a.Err.Error(), "s3cr3t") {
			t.Errorf("%v, want %q", a.Err, want)
		}
	}
}
