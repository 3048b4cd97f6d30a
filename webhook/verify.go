package webhook

import (
	"bytes"
	"cmp"
	"crypto/hmac"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"time"
)

// Reasons for rejecting a request.
var (
	ErrUnsigned  = errors.New("webhook: the request has no signature, timestamp or event id")
	ErrTimestamp = errors.New("webhook: the timestamp is too far from this machine's time")
	ErrSignature = errors.New("webhook: no signature matches")
	ErrTooLarge  = errors.New("webhook: the body is too large")
)

// Verify reads a request's body and returns it if one of the secrets signed the request within the last five minutes. It is
// all that a receiver needs:
//
//	http.HandleFunc("POST /hooks", func(w http.ResponseWriter, r *http.Request) {
//		body, err := webhook.Verify(r, secret)
//		if err != nil {
//			http.Error(w, err.Error(), http.StatusUnauthorized)
//			return
//		}
//		…
//	})
//
// Within that time a request can be replayed by anyone who has seen it, and the mesh itself may deliver an
// event twice: deduplicate by the header Webhook-Event-Id. Both [SchemeMesh] and [SchemeStandard] are
// accepted. A proxy that changes method, path or query breaks a signature of the first.
func Verify(r *http.Request, secrets ...string) ([]byte, error) {
	return Verifier{Secrets: secrets}.Verify(r)
}

// A Verifier checks the signatures of requests. The zero value of a setting means its default.
type Verifier struct {
	Secrets   []string      // of which one must have signed: the new and the old one, while a secret is replaced
	Tolerance time.Duration // between the timestamp and this machine's time, either way; default 5m
	MaxBody   int64         // in bytes; default 1 MiB, as much as an event has with the default max_payload of NATS
}

// Verify is [Verify] with these settings.
func (v Verifier) Verify(r *http.Request) ([]byte, error) {
	most := v.MaxBody
	if most == 0 {
		most = 1 << 20
	}
	body, err := io.ReadAll(io.LimitReader(r.Body, most+1))
	if err != nil {
		return nil, fmt.Errorf("webhook: read the body: %w", err)
	}
	if int64(len(body)) > most {
		return nil, ErrTooLarge
	}
	target := r.RequestURI // what was sent, whatever has been done to r.URL since
	if !strings.HasPrefix(target, "/") {
		target = r.URL.RequestURI()
	}
	return body, v.VerifyMessage(r.Method, target, r.Header.Get, body)
}

// VerifyMessage checks a request that came by other ways than net/http. The target is path and query as they were sent, and
// header returns a header's value, or "".
func (v Verifier) VerifyMessage(method, target string, header func(name string) string, body []byte) error {
	id, sent, signatures := cmp.Or(header(HeaderEventID), header(headerStandardID)), header(HeaderTimestamp), header(HeaderSignature)
	if id == "" || sent == "" || signatures == "" {
		return ErrUnsigned
	}
	tolerance := v.Tolerance
	if tolerance == 0 {
		tolerance = 5 * time.Minute
	}
	seconds, err := strconv.ParseInt(sent, 10, 64)
	if err != nil || strconv.FormatInt(seconds, 10) != sent {
		return ErrTimestamp
	}
	if now := time.Now(); seconds < now.Add(-tolerance).Unix() || seconds > now.Add(tolerance).Unix() {
		return ErrTimestamp
	}
	path, query, _ := strings.Cut(target, "?")
	m := Message{Method: method, Path: path, Query: query, Timestamp: seconds, EventID: id, Body: body}
	hash := hashOf(body)
	if len(v.Secrets) == 0 {
		return errNoSecret
	}
	// A request with both kinds of signature is judged by the one that also covers method and URL.
	standard := !strings.Contains(signatures, signaturePrefix)
	right := false
	for _, secret := range v.Secrets {
		key, err := keyOf(secret)
		if err != nil {
			return err
		}
		want, err := m.sign(key, hash)
		if err != nil {
			return err
		}
		if standard {
			want = m.signStandard(key)
		}
		for signature := range strings.SplitSeq(signatures, " ") {
			right = hmac.Equal([]byte(signature), []byte(want)) || right
		}
	}
	if !right {
		return ErrSignature
	}
	return nil
}

// Status is the HTTP status with which to answer an error of Verify.
func Status(err error) int {
	switch {
	case err == nil:
		return http.StatusOK
	case errors.Is(err, ErrTooLarge):
		return http.StatusRequestEntityTooLarge
	case errors.Is(err, ErrUnsigned), errors.Is(err, ErrTimestamp), errors.Is(err, ErrSignature):
		return http.StatusUnauthorized
	case errors.Is(err, errNoSecret), errors.Is(err, errBadSecret):
		return http.StatusInternalServerError
	}
	return http.StatusBadRequest
}

// Middleware lets only requests through that [Verifier.Verify] accepts; others are answered by [Status]. The body can be read as before.
func (v Verifier) Middleware(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, err := v.Verify(r)
		if err != nil {
			http.Error(w, err.Error(), Status(err))
			return
		}
		r.Body = io.NopCloser(bytes.NewReader(body))
		next.ServeHTTP(w, r)
	})
}
