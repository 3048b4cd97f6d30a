package webhook_test

import (
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"testing"
	"time"

	standardwebhooks "github.com/standard-webhooks/standard-webhooks/libraries/go"

	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/mesh"
	"jetmesh/webhook"
)

func TestValidateReportsAllInvalidSettings(t *testing.T) {
	good := endpoint("https://hooks.example/")
	bad := webhook.Endpoint{
		URL: "http://user:hunter2@hooks.example/", Method: "GET", Headers: map[string]string{"Webhook-Signature": "x"}, SuccessMin: 300, SuccessMax: 200,
		ConnectTimeout: -1, RequestTimeout: time.Hour, Concurrency: -1, Rate: -1, DisableAfter: 1, Scheme: "md5", Secrets: []webhook.Secret{{Value: "hunter2"}},
		ContentType: "a\r\nb",
	}
	err := webhook.Config{Endpoint: good, Endpoints: map[string]webhook.Endpoint{"default": good, "a b": good, "bad": bad}}.Validate()
	var fields []string
	for _, one := range err.(interface{ Unwrap() []error }).Unwrap() {
		if f := (*mesh.FieldError)(nil); errors.As(one, &f) {
			fields = append(fields, f.Field)
		}
	}
	want := "endpoints.a b.key endpoints.bad.url endpoints.bad.method endpoints.bad.contentType endpoints.bad.headers endpoints.bad.successStatusMin " +
		"endpoints.bad.connectTimeout endpoints.bad.requestTimeout endpoints.bad.concurrency endpoints.bad.rate endpoints.bad.disableAfter endpoints.bad.scheme " +
		"endpoints.bad.secrets endpoints.default.key"
	if got := strings.Join(fields, " "); got != want {
		t.Errorf("fields\n%s, want\n%s", got, want)
	}
	if text := fmt.Sprintf("%v %+v %#v %v", err, bad, bad, bad.Secrets); strings.Contains(text, "hunter2") {
		t.Errorf("the output reveals a secret: %s", text)
	}
	for why, secrets := range map[string][]webhook.Secret{
		"no secret": nil, "no end": {{Value: secret, NotAfter: time.Now()}}, "24 to 64": {{Value: "whsec_c2hvcnQ="}}, "not base64": {{Value: "whsec_!"}},
	} {
		e := good
		e.Secrets = secrets
		if secrets == nil {
			e.Secrets = []webhook.Secret{}
		}
		if err := (webhook.Config{Endpoint: e}).Validate(); err == nil || why != "no end" && !strings.Contains(err.Error(), why) {
			t.Errorf("%s: Validate = %v, want an error for this reason", why, err)
		}
	}
}

func TestRequestsAreSignedWithEverySecretThatHasNotEnded(t *testing.T) {
	t.Parallel()
	const standard, old, ended = "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw", "whsec_C2FVsBQIhrscChlQIMV+b5sSYspob7oD", "whsec_AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA"
	for _, scheme := range []string{webhook.SchemeMesh, webhook.SchemeStandard, webhook.SchemeBoth} {
		r := newReceiver(t, nil)
		e := endpoint(r.URL + "/%C3%BC?b=1&a=%20")
		e.Scheme = scheme
		e.Secrets = []webhook.Secret{{Value: standard}, {Value: old, NotAfter: time.Now().Add(time.Hour)}, {Value: ended, NotAfter: time.Now().Add(-time.Second)}}
		if a := send(t, e, meshtest.Event("webhook")); a.Err != nil {
			t.Fatal(a.Err)
		}
		got := r.all()[0]
		target := got.RequestURI
		for secret, signed := range map[string]bool{standard: true, old: true, ended: false} {
			own := webhook.Verifier{Secrets: []string{secret}}.VerifyMessage("POST", target, got.Header.Get, []byte(`{"total":12}`)) == nil
			library, err := standardwebhooks.NewWebhook(secret)
			if err != nil {
				t.Fatal(err)
			}
			theirs := library.Verify([]byte(`{"total":12}`), got.Header) == nil
			if own != signed || theirs != (signed && scheme != webhook.SchemeMesh) {
				t.Errorf("%s with %s: own verifier %v, standard verifier %v; want %v and %v", scheme, secret, own, theirs, signed, signed && scheme != webhook.SchemeMesh)
			}
		}
	}
}

func TestAnswersDecideWhetherItIsTriedAgain(t *testing.T) {
	t.Parallel()
	r := newReceiver(t, func(w http.ResponseWriter, req *http.Request, _ int) {
		status, _ := strconv.Atoi(req.URL.Query().Get("s"))
		w.Header().Set("Retry-After", "7")
		w.WriteHeader(status)
	})
	for _, c := range []struct {
		status int
		once   bool // clients' errors are not tried again
		want   string
	}{
		{200, false, "success"}, {204, false, "success"}, {299, false, "success"}, {300, false, "again"}, {302, true, "again"}, {304, false, "again"},
		{400, false, "again"}, {404, false, "again"}, {422, false, "again"}, {400, true, "dead"}, {404, true, "dead"},
		{408, true, "again"}, {425, true, "again"}, {429, true, "again 7s"}, {410, false, "dead"}, {410, true, "dead"},
		{500, true, "again"}, {502, true, "again"}, {503, true, "again 7s"}, {599, true, "again"},
	} {
		e := endpoint(r.URL + "/?s=" + strconv.Itoa(c.status))
		e.RetryClientErrors = new(!c.once)
		a := send(t, e, meshtest.Event("webhook"))
		got := "again"
		if permanent := (*mesh.PermanentError)(nil); errors.As(a.Err, &permanent) {
			got = "dead"
		} else if a.Err == nil {
			got = "success"
		} else if d := a.RetryAfter(); d > 0 {
			got += " " + d.String()
		}
		if got != c.want || a.Status != c.status {
			t.Errorf("%d: %s, want %s (%v)", c.status, got, c.want, a.Err)
		}
	}
	now := time.Now().Truncate(time.Second)
	for text, want := range map[string]time.Duration{
		"": 0, "x": 0, "-5": 0, "1.5": 0, "0": 0, "120": 2 * time.Minute, "99999999999": time.Hour, "99999999999999999999999": time.Hour,
		now.Add(time.Minute).UTC().Format(http.TimeFormat): time.Minute, now.Add(-time.Minute).UTC().Format(http.TimeFormat): 0,
		"Fri, 31 Dec 9999 23:59:59 GMT": time.Hour,
	} {
		if got := webhook.RetryAfter(text, now); got != want {
			t.Errorf("%q: %s, want %s", text, got, want)
		}
	}
}

func TestNoSecretOfARequestIsKeptOfItsAnswer(t *testing.T) {
	t.Parallel()
	const token, key = "path-token-0123456789", "Bearer abcdefghijklmnop"
	for name, answer := range map[string]func(http.ResponseWriter, *http.Request){
		"in the body": func(w http.ResponseWriter, r *http.Request) {
			w.WriteHeader(500)
			fmt.Fprintln(w, secret, r.RequestURI, r.Header.Get("Authorization"), strings.TrimPrefix(key, "Bearer "))
		},
		"at the cut": func(w http.ResponseWriter, r *http.Request) {
			w.WriteHeader(500)
			w.Write([]byte(strings.Repeat(secret, 1+64<<10/len(secret))))
		},
		"in no answer": func(w http.ResponseWriter, r *http.Request) {
			conn, _, _ := w.(http.Hijacker).Hijack()
			fmt.Fprintf(conn, "%s\r\n\r\n", token)
			conn.Close()
		},
	} {
		r := newReceiver(t, func(w http.ResponseWriter, r *http.Request, _ int) { answer(w, r) })
		e := endpoint(r.URL + "/" + token + "?key=hunter2")
		e.Headers = map[string]string{"Authorization": key}
		a := send(t, e, meshtest.Event("webhook"))
		if a.Err == nil || !strings.Contains(a.Err.Error(), "[secret]") {
			t.Errorf("%s: got %v, want an error with a masked secret", name, a.Err)
		}
		for _, one := range []string{"hunter2", token, "abcdefgh", secret[:9]} {
			if text := fmt.Sprintf("%v %s %+v", a.Err, a, *a); strings.Contains(text, one) {
				t.Errorf("%s: the secret %q appears in %.300s", name, one, text)
			}
		}
	}
}
