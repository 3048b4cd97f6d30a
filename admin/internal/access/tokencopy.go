package access

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"time"

	"jetmesh/internal/operator/backup"
	"jetmesh/mesh"
)

const (
	watchCheckInterval = 2 * time.Second // how often the NATS watch checks that it has missed no token change
	maxCacheAge        = 5 * time.Second // if the watch's last check is older than this, the cache may lack a revocation
	maxCopyAge         = time.Second     // during an outage, a token's Postgres copy is read again after this time
)

// A tokenCopy is the result of reading a token from the backup in Postgres.
type tokenCopy struct {
	token  *Token
	readAt time.Time
}

func (c tokenCopy) revoked() bool { return c.token != nil && !c.token.RevokedAt.IsZero() }

// cached returns a token that this server has seen, or nil. It reads the Postgres copy even while the watch is up to
// date, because a revocation made during a NATS outage reaches NATS only with the backup's next comparison.
func (t *Tokens) cached(ctx context.Context, id string) *Token {
	t.mu.Lock()
	token, copied, current := t.known[id], t.copies[id], time.Since(t.watchedAt) < maxCacheAge
	t.mu.Unlock()
	maxAge := maxCopyAge
	current = current && t.bucket.Mesh.Conn().IsConnected()
	if current {
		maxAge = maxCacheAge
	}
	switch {
	case copied.revoked():
		return copied.token
	case token == nil && (current || copied.token == nil):
		return nil
	case time.Since(copied.readAt) > maxAge:
		copied = t.readCopy(ctx, id)
	}
	if token == nil || copied.revoked() {
		return copied.token
	}
	return token
}

// readCopy reads a token from Postgres. If that fails, it returns the previous result.
func (t *Tokens) readCopy(ctx context.Context, id string) tokenCopy {
	data, err := t.backup().Document(ctx, backup.Token, id)
	if err != nil {
		t.log.Debug().Err(err).Msg("cannot read the copy of a token")
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	copied := t.copies[id]
	if err == nil && !copied.revoked() {
		copied.token = new(Token)
		if json.Unmarshal(data, copied.token) != nil || copied.token.ID != id {
			copied.token = nil
		}
	}
	if copied.token == nil && t.known[id] == nil { // guessed ids must not fill the map
		delete(t.copies, id)
		return copied
	}
	copied.readAt = time.Now()
	t.copies[id] = copied
	return copied
}

// revokeCopy revokes a token only in Postgres, after NATS failed with natsErr. Admin servers later copy the revocation
// to NATS.
func (t *Tokens) revokeCopy(ctx context.Context, id string, natsErr error) (Token, error) {
	if errors.As(natsErr, new(*mesh.PermissionError)) {
		return Token{}, natsErr
	}
	copied := t.readCopy(ctx, id)
	if copied.token == nil {
		return Token{}, natsErr
	}
	token := *copied.token
	token.RevokedAt = cmp.Or(token.RevokedAt, t.Now().UTC().Truncate(time.Second))
	data, err := json.Marshal(token)
	if err == nil {
		err = t.backup().Revoke(ctx, id, data)
	}
	if err != nil {
		return Token{}, errors.Join(natsErr, err)
	}
	t.log.Warn().Err(natsErr).Str("token", id).Msg("token is revoked only in this database until NATS is back")
	token.SecretHash = ""
	return token, nil
}
