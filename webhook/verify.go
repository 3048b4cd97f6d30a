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

// Verify reads a request's body and returns it if one of the secrets signed the request within the last five minutes.
// It is all that a receiver needs:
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
// Deduplicate by the Webhook-Event-Id header: anyone who has seen a request can replay it within those five minutes,
// and the mesh itself may deliver an event twice. Verify accepts both [SchemeMesh] and [SchemeStandard]. A proxy that
// changes the method, path or query breaks SchemeMesh signatures.
func Verify(r *http.Request, secrets ...string) ([]byte, error) {
	return Verifier{Secrets: secrets}.Verify(r)
}

// A Verifier checks the signatures of requests. The zero value of a setting means its default.
type Verifier struct {
	Secrets   []string      // any one secret must match; list both the new and the old one during a rotation
	Tolerance time.Duration // allowed difference between the timestamp and the local clock; default 5m
	MaxBody   int64         // limit on the body, in bytes; default 1 MiB, the largest event with NATS's default max_payload
}

// Verify is [Verify] with these settings.
func (v Verifier) Verify(r *http.Request) ([]byte, error) {
	limit := v.MaxBody
	if limit == 0 {
		limit = 1 << 20
	}
	body, err := io.ReadAll(io.LimitReader(r.Body, limit+1))
	if err != nil {
		return nil, fmt.Errorf("webhook: read the body: %w", err)
	}
	if int64(len(body)) > limit {
		return nil, ErrTooLarge
	}
	target := r.RequestURI // the target as sent; middleware may have rewritten r.URL
	if !strings.HasPrefix(target, "/") {
		target = r.URL.RequestURI()
	}
	return body, v.VerifyMessage(r.Method, target, r.Header.Get, body)
}

// VerifyMessage checks a request that was not received through net/http. target is the path and query exactly as sent.
// header returns the value of a request header, or "" if it is missing.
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
	// If both kinds of signature are present, require the stronger one, which also covers method and URL.
	standard := !strings.Contains(signatures, signaturePrefix)
	matched := false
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
			matched = hmac.Equal([]byte(signature), []byte(want)) || matched
		}
	}
	if !matched {
		return ErrSignature
	}
	return nil
}

// Status returns the HTTP status code to respond with for an error from Verify.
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

// Middleware passes on only the requests that [Verifier.Verify] accepts, and rejects the others with the code from
// [Status]. The next handler can still read the body.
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
