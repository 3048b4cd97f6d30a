package webhook_test

import (
	"bytes"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/gofiber/fiber/v2"
	standardwebhooks "github.com/standard-webhooks/standard-webhooks/libraries/go"

	"jetmesh/webhook"
	"jetmesh/webhook/fiberhook"
)

// Reckoned by hand with openssl, so that other languages can check themselves by them.
func TestSignatureCoversTheWholeRequest(t *testing.T) {
	for _, c := range []struct {
		m    webhook.Message
		want string
	}{
		{webhook.Message{Method: "POST", Path: "/hooks/orders", Query: "a=1&b=2", EventID: "evt_0001", Body: []byte(`{"orderId":"123"}`)},
			"sha256=dba4c96e40045011a651c259d7b8d0da15408c92b685a7c45562e4911b509a4c"},
		{webhook.Message{Method: "POST", Path: "/", EventID: "evt_0001"}, "sha256=307bca70b37099fcdec8466c9dc59a475f6957f8f4f91f00b69c44cf57a46545"},
		{webhook.Message{Method: "POST", EventID: "evt_0001"}, "sha256=307bca70b37099fcdec8466c9dc59a475f6957f8f4f91f00b69c44cf57a46545"},
		{webhook.Message{Method: "PUT", Path: "/a%2Fb/%C3%BC", Query: "q=a+b&x=%20&z=1&a=2&a=1", EventID: "evt_0002", Body: []byte(`{"n":"ü"}`)},
			"sha256=9fba60976ded63b301d1954297b29491ec4605fa6a9a43975e65ecca8291744e"},
	} {
		c.m.Timestamp = 1700000000
		if got, err := webhook.Sign("test-secret", c.m); err != nil || got != c.want {
			t.Errorf("%s %s: %s (%v), want %s", c.m.Method, c.m.Path, got, err, c.want)
		}
	}
	for _, m := range []webhook.Message{{Method: "POST\n"}, {Path: "/a\nb"}, {Query: "\n"}, {EventID: "a\nb"}} {
		if _, err := webhook.Sign("test-secret", m); err == nil {
			t.Errorf("a line feed was signed: %+v", m)
		}
	}
	for _, secret := range []string{"", "whsec_", "whsec_!"} {
		if _, err := webhook.Sign(secret, webhook.Message{}); err == nil {
			t.Errorf("signed with the secret %q", secret)
		}
	}
}

// signed is a request as the mesh sends it.
func signed(t *testing.T, secret, method, url string, at time.Time, body string) *http.Request {
	t.Helper()
	r := httptest.NewRequest(method, url, strings.NewReader(body))
	r.Header.Set(webhook.HeaderEventID, "evt_1")
	r.Header.Set(webhook.HeaderTimestamp, strconv.FormatInt(at.Unix(), 10))
	path, query, _ := strings.Cut(url, "?")
	signature, err := webhook.Sign(secret, webhook.Message{Method: method, Path: path, Query: query, Timestamp: at.Unix(), EventID: "evt_1", Body: []byte(body)})
	if err != nil {
		t.Fatal(err)
	}
	r.Header.Set(webhook.HeaderSignature, signature)
	return r
}

func TestVerifyAcceptsNothingButWhatWasSigned(t *testing.T) {
	const target, body = "/a%2Fb?x=1&y=%20", `{"total":12}`
	now := time.Now()
	set := func(name, value string) func(*http.Request) {
		return func(r *http.Request) { r.Header.Set(name, value) }
	}
	add := func(before, after string) func(*http.Request) {
		return func(r *http.Request) {
			r.Header.Set(webhook.HeaderSignature, before+r.Header.Get(webhook.HeaderSignature)+after)
		}
	}
	other := "sha256=" + strings.Repeat("0", 64)
	for name, c := range map[string]struct {
		at      time.Time
		change  func(*http.Request)
		secrets []string
		want    error
	}{
		"as it was sent": {},
		"after a middleware's work": {change: func(r *http.Request) {
			r.URL.Path = "/b"
			r.URL.RawPath = ""
		}},
		"signed twice, last right":    {change: add(other+" ", "")},
		"signed thrice, second right": {change: add(other+" ", " "+other)},
		"beside a standard one":       {change: add("v1,AAAA ", "")},
		"with the old secret":         {secrets: []string{"a new secret", "a good secret"}},
		"4 minutes old":               {at: now.Add(-4 * time.Minute)},
		"4 minutes ahead":             {at: now.Add(4 * time.Minute)},
		"6 minutes old":               {at: now.Add(-6 * time.Minute), want: webhook.ErrTimestamp},
		"6 minutes ahead":             {at: now.Add(6 * time.Minute), want: webhook.ErrTimestamp},
		"another secret":              {secrets: []string{"another secret"}, want: webhook.ErrSignature},
		"another method":              {change: func(r *http.Request) { r.Method = "PUT" }, want: webhook.ErrSignature},
		"another path":                {change: func(r *http.Request) { r.RequestURI = "/a/b?x=1&y=%20" }, want: webhook.ErrSignature},
		"another query":               {change: func(r *http.Request) { r.RequestURI = "/a%2Fb?y=%20&x=1" }, want: webhook.ErrSignature},
		"another event":               {change: set(webhook.HeaderEventID, "evt_2"), want: webhook.ErrSignature},
		"another time":                {change: set(webhook.HeaderTimestamp, strconv.FormatInt(now.Unix()-9, 10)), want: webhook.ErrSignature},
		"another body":                {change: func(r *http.Request) { r.Body = io.NopCloser(strings.NewReader(`{"total":13}`)) }, want: webhook.ErrSignature},
		"no signature":                {change: set(webhook.HeaderSignature, ""), want: webhook.ErrUnsigned},
		"half a signature":            {change: set(webhook.HeaderSignature, "sha256="), want: webhook.ErrSignature},
		"a time with a sign":          {change: set(webhook.HeaderTimestamp, "+"+strconv.FormatInt(now.Unix(), 10)), want: webhook.ErrTimestamp},
		"a time without end":          {change: set(webhook.HeaderTimestamp, strings.Repeat("9", 40)), want: webhook.ErrTimestamp},
		"a large body":                {change: func(r *http.Request) { r.Body = io.NopCloser(io.LimitReader(zeros{}, 2<<20)) }, want: webhook.ErrTooLarge},
	} {
		t.Run(name, func(t *testing.T) {
			at := c.at
			if at.IsZero() {
				at = now
			}
			r := signed(t, "a good secret", "POST", target, at, body)
			if c.change != nil {
				c.change(r)
			}
			secrets := c.secrets
			if secrets == nil {
				secrets = []string{"a good secret"}
			}
			got, err := webhook.Verify(r, secrets...)
			if !errors.Is(err, c.want) {
				t.Fatalf("error %v, want %v", err, c.want)
			}
			if err == nil && string(got) != body {
				t.Errorf("body = %q, want %q", got, body)
			}
		})
	}
	for _, secrets := range [][]string{nil, {""}, {"whsec_!"}} {
		if _, err := webhook.Verify(signed(t, "a good secret", "POST", target, now, body), secrets...); err == nil || webhook.Status(err) != 500 {
			t.Errorf("verified with the secrets %q: %v", secrets, err)
		}
	}
}

type zeros struct{}

func (zeros) Read(p []byte) (int, error) { clear(p); return len(p), nil }

func TestMiddlewareRejectsUnsignedRequests(t *testing.T) {
	v := webhook.Verifier{Secrets: []string{"a good secret"}}
	handler := v.Middleware(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { io.Copy(w, r.Body) }))
	app := fiber.New()
	app.Use(fiberhook.Verify(v))
	app.Put("/hooks/*", func(c *fiber.Ctx) error { return c.Send(c.Body()) })
	for _, bad := range []bool{false, true} {
		make := func() *http.Request {
			r := signed(t, "a good secret", "PUT", "/hooks/a%2Fb?x=%20", time.Now(), "hello")
			if bad {
				r.Header.Set(webhook.HeaderEventID, "evt_2")
			}
			return r
		}
		recorder := httptest.NewRecorder()
		handler.ServeHTTP(recorder, make())
		answer, err := app.Test(make(), -1)
		if err != nil {
			t.Fatal(err)
		}
		for name, answer := range map[string]*http.Response{"net/http": recorder.Result(), "fiber": answer} {
			body, _ := io.ReadAll(answer.Body)
			if ok := answer.StatusCode == 200 && string(body) == "hello"; ok == bad || bad && answer.StatusCode != 401 {
				t.Errorf("%s, tampered %v: got %d %s; want 401 if tampered, and otherwise 200 hello", name, bad, answer.StatusCode, body)
			}
		}
	}
}

func TestStandardWebhooksLibraryAcceptsOurSignatures(t *testing.T) {
	for _, c := range []struct {
		secret, id, body, want string
		at                     int64
	}{
		{"whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw", "msg_p5jXN8AQM9LWM0D4loKWxJek", `{"test": 2432232314}`, "v1,g0hM9SsE+OTPJTGt/tmIKtSyZlE3uFJELVlNIOLJ1OE=", 1614265330},
		{"whsec_C2FVsBQIhrscChlQIMV+b5sSYspob7oD", "msg_27UH4WbU6Z5A5EzD8u03UvzRbpk", `{"email":"test@example.com","username":"test_user"}`, "v1,tZ1I4/hDygAJgO5TYxiSd6Sd0kDW6hPenDe+bTa3Kkw=", 1649367553},
	} {
		got, err := webhook.SignStandard(c.secret, webhook.Message{EventID: c.id, Timestamp: c.at, Body: []byte(c.body)})
		if err != nil || got != c.want {
			t.Errorf("%s (%v), want %s", got, err, c.want)
		}
		w, err := standardwebhooks.NewWebhook(c.secret)
		if err != nil {
			t.Fatal(err)
		}
		header := http.Header{"Webhook-Id": {c.id}, "Webhook-Timestamp": {strconv.FormatInt(c.at, 10)}, "Webhook-Signature": {got + " sha256=00"}}
		if err := w.VerifyIgnoringTimestamp([]byte(c.body), header); err != nil {
			t.Error(err)
		}
		if err := w.VerifyIgnoringTimestamp(bytes.ToUpper([]byte(c.body)), header); err == nil {
			t.Error("the library accepts another body")
		}
	}
}
