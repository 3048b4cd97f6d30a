package oidclogin

import (
	"bytes"
	"context"
	"crypto/aes"
	"crypto/cipher"
	"crypto/hkdf"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"errors"
	"net/http"
	"time"

	"jetmesh/admin/internal/access"
	"jetmesh/admin/internal/bucket"
)

// SessionCookie is the name of the cookie that holds a person's session.
const SessionCookie = "jetmesh_person"

// A session is the content of SessionCookie.
type session struct {
	ID      string    `json:"id"`
	Owner   string    `json:"owner"` // a digest of the issuer and the subject
	Name    string    `json:"name"`
	Groups  []string  `json:"groups"` // see [access.Groups.Keys]
	Expires time.Time `json:"expires"`
}

// Person returns the person whose session a cookie holds. It returns nil if the session is invalid, expired or logged
// out. The person has no permissions if their groups are no longer mapped.
func (l *Login) Person(ctx context.Context, cookie string) *access.Person {
	var s session
	if !l.open(ctx, SessionCookie, cookie, &s) || !l.now().Before(s.Expires) || l.logouts.has(s.ID) {
		return nil
	}
	return l.personOf(s)
}

func (l *Login) personOf(s session) *access.Person {
	return &access.Person{ID: s.Owner, Name: s.Name, Permissions: l.cfg.Groups.Permissions(s.Groups), ExpiresAt: s.Expires}
}

// End logs a session out on all servers, and returns the cookie that removes it from the browser.
func (l *Login) End(ctx context.Context, cookie string) *http.Cookie {
	var s session
	if l.open(ctx, SessionCookie, cookie, &s) && l.now().Before(s.Expires) {
		l.logouts.add(ctx, s.ID, s.Expires)
	}
	return l.cookie(SessionCookie, "", 0)
}

var errNoKey = errors.New("the key of the sessions was not read from NATS yet; with a backup key, logins do not need NATS")

// cipher derives the cookies' key from two secrets. The provider and its administrators know the first, and whoever
// reads the admin servers' bucket may know the second. Changing the derivation logs everybody out.
func (l *Login) cipher(ctx context.Context) (cipher.AEAD, error) {
	cfg := &l.cfg
	salt := []byte(cfg.BackupKey)
	if len(salt) == 0 {
		salt = cfg.MeshKey(ctx)
		if len(salt) == 0 {
			return nil, errNoKey
		}
	}
	purpose := "jetmesh login " + bucket.Digest(cfg.Issuer, cfg.ClientID, cfg.GroupsClaim, cfg.ConsoleURL, cfg.Prefix)
	key, err := hkdf.Key(sha256.New, []byte(cfg.ClientSecret), salt, purpose, 32)
	if err != nil {
		return nil, err
	}
	block, err := aes.NewCipher(key)
	if err != nil {
		return nil, err
	}
	return cipher.NewGCMWithRandomNonce(block)
}

// seal encrypts a cookie's content. The cookie's name is authenticated, so that one cookie cannot pass for another.
func seal(aead cipher.AEAD, name string, content any) string {
	var data bytes.Buffer
	encoder := json.NewEncoder(&data)
	encoder.SetEscapeHTML(false) // each & of a return address would take six bytes
	_ = encoder.Encode(content)  // strings and times always encode
	return base64.RawURLEncoding.EncodeToString(aead.Seal(nil, nil, data.Bytes(), []byte(name)))
}

// open reverses seal, and reports whether the cookie is genuine.
func (l *Login) open(ctx context.Context, name, value string, content any) bool {
	sealed, err := base64.RawURLEncoding.DecodeString(value)
	if err != nil {
		return false
	}
	aead, err := l.cipher(ctx)
	if err != nil {
		return false
	}
	data, err := aead.Open(nil, nil, sealed, []byte(name))
	return err == nil && json.Unmarshal(data, content) == nil
}
