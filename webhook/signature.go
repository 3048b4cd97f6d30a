package webhook

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"strconv"
	"strings"
)

// Headers that a receiver needs to check a signature.
const (
	HeaderEventID   = "Webhook-Event-Id"
	HeaderTimestamp = "Webhook-Timestamp" // Unix seconds of this attempt
	HeaderSignature = "Webhook-Signature" // one or more signatures, separated by spaces
)

const (
	headerStandardID = "Webhook-Id" // the Standard Webhooks header for the event id

	signaturePrefix = "sha256="
	standardPrefix  = "v1,"
	secretPrefix    = "whsec_" // starts a Standard Webhooks secret; the rest is base64
)

// A Message is the data that a signature covers.
type Message struct {
	Method    string // the HTTP method, in upper case
	Path      string // the URL's path, escaped as it is sent; "" counts as "/"
	Query     string // the URL's query as it is sent, without the "?"
	Timestamp int64  // Unix seconds, as in the header Webhook-Timestamp
	EventID   string // the value of the header Webhook-Event-Id
	Body      []byte
}

// Sign returns the signature of a message, sha256=<hex>: HMAC-SHA256 over
//
//	METHOD LF path LF query LF timestamp LF event-id LF hex(sha256(body))
//
// The HMAC key is the secret's bytes. For a secret that begins with whsec_, it is the base64-decoded remainder.
func Sign(secret string, m Message) (string, error) {
	key, err := keyOf(secret)
	if err != nil {
		return "", err
	}
	return m.sign(key, hashOf(m.Body))
}

func hashOf(body []byte) string {
	sum := sha256.Sum256(body)
	return hex.EncodeToString(sum[:])
}

func (m *Message) sign(key []byte, bodyHash string) (string, error) {
	// Reject line feeds: they separate the fields, so two different messages could get the same signature.
	for _, field := range []string{m.Method, m.Path, m.Query, m.EventID} {
		if strings.Contains(field, "\n") {
			return "", errors.New("webhook: a line feed in method, path, query or event id cannot be signed")
		}
	}
	path := m.Path
	if path == "" {
		path = "/"
	}
	mac := hmac.New(sha256.New, key)
	mac.Write([]byte(strings.Join([]string{m.Method, path, m.Query, strconv.FormatInt(m.Timestamp, 10), m.EventID, bodyHash}, "\n")))
	return signaturePrefix + hex.EncodeToString(mac.Sum(nil)), nil
}

// signStandard returns the Standard Webhooks 1.0.0 signature, which covers neither method nor URL.
func (m *Message) signStandard(key []byte) string {
	mac := hmac.New(sha256.New, key)
	fmt.Fprintf(mac, "%s.%d.", m.EventID, m.Timestamp)
	mac.Write(m.Body)
	return standardPrefix + base64.StdEncoding.EncodeToString(mac.Sum(nil))
}

var (
	errNoSecret  = errors.New("webhook: the secret is empty")
	errBadSecret = errors.New("webhook: the secret begins with whsec_, but the rest is not base64")
)

// keyOf returns the HMAC key for a secret. Its errors never contain the secret.
func keyOf(secret string) ([]byte, error) {
	encoded, standard := strings.CutPrefix(secret, secretPrefix)
	if !standard {
		if secret == "" {
			return nil, errNoSecret
		}
		return []byte(secret), nil
	}
	key, err := base64.StdEncoding.DecodeString(encoded)
	if err != nil || len(key) == 0 {
		return nil, errBadSecret
	}
	return key, nil
}
