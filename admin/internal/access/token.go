package access

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/nats-io/nats.go/jetstream"
	"github.com/rs/zerolog"

	"jetmesh/admin/internal/bucket"
	"jetmesh/admin/internal/problem"
	"jetmesh/admin/internal/spec"
	"jetmesh/internal/natsx/streamread"
	"jetmesh/internal/obs/logging"
	"jetmesh/internal/operator/backup"
	"jetmesh/mesh"
)

// A Token is the stored form of an API token. Only the SHA-256 of its secret is stored, which is safe because the
// secret has 130 random bits. Package admin has a public copy of this type.
type Token struct {
	ID          string    `json:"id"`
	Name        string    `json:"name"`
	Permissions []string  `json:"permissions"` // permission names from openapi.yaml; "*" grants all
	CreatedAt   time.Time `json:"createdAt"`
	ExpiresAt   time.Time `json:"expiresAt,omitzero"` // zero if the token never expires
	RevokedAt   time.Time `json:"revokedAt,omitzero"`
	LastUsedAt  time.Time `json:"lastUsedAt,omitzero"` // accurate to a minute; zero if the token was never used
	Tenant      *Tenant   `json:"tenant,omitempty"`    // nil for an operator's token
	SecretHash  string    `json:"secretHash,omitempty"`
}

// May reports whether the token has a permission.
func (t *Token) May(permission string) bool { return grants(t.Permissions, permission) }

func grants(permissions []string, permission string) bool {
	return permission == spec.AnyToken || slices.Contains(permissions, permission) || slices.Contains(permissions, "*")
}

// LooksLikeToken reports whether a bearer text is meant as a token of this API, and not for a host's own login.
func LooksLikeToken(text string) bool { return strings.HasPrefix(text, tokenPrefix) }

// Valid reports whether the token is neither revoked nor expired at now.
func (t *Token) Valid(now time.Time) bool {
	return t.RevokedAt.IsZero() && (t.ExpiresAt.IsZero() || now.Before(t.ExpiresAt))
}

// Tokens stores the API's tokens in the bucket mesh-admin. [Tokens.Run] caches them and watches for changes. While NATS
// is unreachable, a token is valid if the cache or the copy in Postgres has it, and neither says that it is revoked.
// Methods are safe for concurrent use.
type Tokens struct {
	backup func() *backup.Backup // returns nil if tokens are not copied to Postgres
	bucket bucket.Bucket
	log    zerolog.Logger
	Now    func() time.Time

	mu      sync.Mutex
	known   map[string]*Token
	loaded  bool
	lastUse map[string]time.Time // when a use of each token was last recorded, by id
	uses    chan tokenUse

	watchedAt time.Time            // when the NATS watch last confirmed that the token cache is up to date
	copies    map[string]tokenCopy // tokens read from the backup in Postgres, by id

	lookups failedLoginLimit // limits lookups of ids that are not cached
}

type tokenUse struct {
	id string
	at time.Time
}

// NewTokens creates the store. Without Run it knows only the tokens that it looks up. copies is called on each use of
// the backup.
func NewTokens(m *mesh.Mesh, log zerolog.Logger, copies func() *backup.Backup) *Tokens {
	return &Tokens{backup: copies, bucket: bucket.New(m), log: log, Now: time.Now, known: map[string]*Token{}, copies: map[string]tokenCopy{}, lastUse: map[string]time.Time{}, uses: make(chan tokenUse, 64), lookups: newFailedLoginLimit(20, 50, 4)}
}

const (
	tokenPrefix     = "mesh_"
	tokenKey        = "token."
	usedKey         = "used."
	lastUseInterval = time.Minute
)

var (
	tokenPattern   = regexp.MustCompile(`^mesh_([a-z0-9]{10})_([A-Z2-7]{26})$`)
	tokenIDPattern = regexp.MustCompile(`^[a-z0-9]{10}$`)
)

// Create stores a new token and returns its text. The caller has checked the permissions.
func (t *Tokens) Create(ctx context.Context, token Token, lifetime time.Duration) (Token, string, error) {
	name := token.Name
	if name == "" || len(name) > 128 || strings.ToValidUTF8(name, "") != name || strings.ContainsFunc(name, func(r rune) bool { return r < ' ' || r == 0x7f }) {
		return Token{}, "", &mesh.FieldError{Field: "name", Reason: "must be 1 to 128 bytes of text in one line"}
	}
	if lifetime < 0 {
		return Token{}, "", &mesh.FieldError{Field: "expires-in", Reason: "must not be negative"}
	}
	secret := rand.Text()
	token.ID = strings.ToLower(rand.Text()[:10])
	token.CreatedAt = t.Now().UTC().Truncate(time.Second)
	token.SecretHash = hashSecret(secret)
	if lifetime > 0 {
		token.ExpiresAt = token.CreatedAt.Add(lifetime)
	}
	data, err := json.Marshal(token)
	if err != nil {
		return Token{}, "", fmt.Errorf("admin: encode token: %w", err)
	}
	if _, err := t.bucket.Put(ctx, tokenKey+token.ID, data, 0, 0); err != nil {
		return Token{}, "", err
	}
	t.backup().Save(ctx, backup.Token, token.ID)
	token.SecretHash = ""
	return token, tokenPrefix + token.ID + "_" + secret, nil
}

func hashSecret(secret string) string {
	sum := sha256.Sum256([]byte(secret))
	return hex.EncodeToString(sum[:])
}

// List reads all tokens, oldest first, without their secrets' hashes.
func (t *Tokens) List(ctx context.Context) ([]Token, error) {
	byID, used := map[string]*Token{}, map[string]time.Time{}
	err := t.bucket.All(ctx, tokenKey+"*", func(key string, data []byte, _ uint64) { applyToken(byID, key, data) })
	if err != nil {
		return nil, err
	}
	err = t.bucket.All(ctx, usedKey+"*", func(key string, data []byte, _ uint64) {
		if at, err := time.Parse(time.RFC3339, string(data)); err == nil {
			used[strings.TrimPrefix(key, usedKey)] = at
		}
	})
	if err != nil {
		return nil, err
	}
	list := make([]Token, 0, len(byID))
	for id, token := range byID {
		token.SecretHash = ""
		token.LastUsedAt = used[id]
		list = append(list, *token)
	}
	slices.SortFunc(list, func(a, b Token) int {
		if n := a.CreatedAt.Compare(b.CreatedAt); n != 0 {
			return n
		}
		return strings.Compare(a.ID, b.ID)
	})
	return list, nil
}

// Revoke invalidates a token permanently. The token stays in the list. Its backup is revoked first, so that a restore
// cannot revive it. An unreachable backup does not prevent the revocation. While NATS is unreachable, revoking the
// backup is enough.
func (t *Tokens) Revoke(ctx context.Context, id string) (Token, error) {
	if !tokenIDPattern.MatchString(id) {
		return Token{}, &mesh.FieldError{Field: "id", Reason: "must be 10 letters and digits, as `jetmesh token ls` shows: not the token itself"}
	}
	for range 5 {
		data, revision, found, err := t.bucket.Get(ctx, tokenKey+id)
		if err != nil {
			return t.revokeCopy(ctx, id, err)
		}
		var token Token
		if !found || json.Unmarshal(data, &token) != nil {
			return Token{}, fmt.Errorf("%w: token %s", problem.ErrNotFound, id)
		}
		revoked := !token.RevokedAt.IsZero()
		if !revoked {
			token.RevokedAt = t.Now().UTC().Truncate(time.Second)
			if data, err = json.Marshal(token); err != nil {
				return Token{}, fmt.Errorf("admin: encode token: %w", err)
			}
		}
		if err := t.backup().Revoke(ctx, id, data); err != nil {
			t.log.Warn().Err(err).Str("token", id).Msg("token is revoked only in NATS until an admin server copies it to Postgres")
		}
		if !revoked {
			if _, err = t.bucket.Put(ctx, tokenKey+id, data, revision, 0); errors.Is(err, mesh.ErrConflict) {
				continue
			}
		}
		token.SecretHash = ""
		return token, err
	}
	return Token{}, mesh.ErrConflict
}

func applyToken(into map[string]*Token, key string, data []byte) {
	id := strings.TrimPrefix(key, tokenKey)
	token := new(Token)
	if data == nil || json.Unmarshal(data, token) != nil || token.ID != id {
		delete(into, id)
		return
	}
	into[id] = token
}

// Run caches the tokens and records when each is used, until ctx ends. It keeps running through NATS outages.
func (t *Tokens) Run(ctx context.Context) error {
	var noting sync.WaitGroup
	noting.Go(func() { t.storeUses(ctx) })
	defer noting.Wait()
	var reading map[string]*Token // collects the tokens of a full reload, and then replaces the cache
	t.bucket.Follow(ctx, tokenKey+"*", func(key string, data []byte) {
		if reading != nil {
			applyToken(reading, key, data)
			return
		}
		t.mu.Lock()
		defer t.mu.Unlock()
		applyToken(t.known, key, data)
	}, streamread.Follower{
		PollInterval: watchCheckInterval,
		OnBegin:      func() { reading = map[string]*Token{} },
		OnCaughtUp: func(streamread.Moment) {
			t.mu.Lock()
			defer t.mu.Unlock()
			t.watchedAt = time.Now()
			if reading != nil {
				t.known = reading
				t.loaded = true
				reading = nil
			}
		},
		OnError: func(err error) {
			logging.Retry(t.log, err).Msg("cannot watch tokens; retrying, and known tokens stay valid")
		},
	})
	return nil
}

// Ready reports whether the tokens were read at least once.
func (t *Tokens) Ready() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.loaded
}

// Knows reports whether the watch has delivered a token.
func (t *Tokens) Knows(id string) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.known[id] != nil
}

// dummyToken replaces the token of an unknown id, so that the comparison of secrets takes the same time.
var dummyToken = &Token{SecretHash: hashSecret("")}

// ErrInvalidToken does not say which check failed, because the caller is not authenticated.
var ErrInvalidToken = errors.New("admin: the token is unknown, expired or revoked")

// Authenticate returns the token that a bearer text stands for. A malformed, unknown, expired or revoked token always
// gives ErrInvalidToken.
func (t *Tokens) Authenticate(ctx context.Context, text string) (*Token, error) {
	parts := tokenPattern.FindStringSubmatch(text)
	if parts == nil {
		return nil, ErrInvalidToken
	}
	token, err := t.find(ctx, parts[1])
	if err != nil {
		return nil, err
	}
	known := token != nil
	if !known {
		token = dummyToken
	}
	same := subtle.ConstantTimeCompare([]byte(hashSecret(parts[2])), []byte(token.SecretHash)) == 1
	if !same || !known || !token.Valid(t.Now()) {
		return nil, ErrInvalidToken
	}
	t.queueUse(token.ID)
	return token, nil
}

// Confirm returns the token with an id if it is still valid. It is for callers whose secret was checked before.
func (t *Tokens) Confirm(ctx context.Context, id string) (*Token, error) {
	token, err := t.find(ctx, id)
	if err == nil && (token == nil || !token.Valid(t.Now())) {
		return nil, ErrInvalidToken
	}
	return token, err
}

var errTokensNotLoaded = fmt.Errorf("%w: tokens were not read from NATS yet, and the copy in Postgres cannot confirm this one", problem.ErrUnavailable)

// Revoked reports whether a token is known to be revoked.
func (t *Tokens) Revoked(id string) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	token := t.known[id]
	return token != nil && !token.RevokedAt.IsZero() || t.copies[id].revoked()
}

// find looks a token up in the cache, and then in the bucket, because it may have just been created. If NATS fails,
// find reads the copy in Postgres. It returns nil for an unknown token.
func (t *Tokens) find(ctx context.Context, id string) (*Token, error) {
	loaded := t.Ready()
	token := t.cached(ctx, id)
	if token != nil {
		return token, nil
	}
	leave, ok := t.lookups.enter() // guessed tokens must neither overload NATS nor lock others out
	switch {
	case !ok && loaded:
		return nil, nil
	case !ok:
		return nil, errTokensNotLoaded
	}
	defer leave()
	asking, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	data, _, found, err := t.bucket.Get(asking, tokenKey+id)
	if err != nil {
		if copied := t.readCopy(ctx, id); copied.token != nil {
			return copied.token, nil
		}
	}
	switch {
	case err != nil && loaded:
		return nil, nil // treat the token as unknown
	case err != nil:
		t.log.Debug().Err(err).Msg("look up a token")
		return nil, errTokensNotLoaded // no details for unauthenticated callers
	case !found:
		return nil, nil
	}
	token = new(Token)
	if json.Unmarshal(data, token) != nil || token.ID != id {
		return nil, nil
	}
	return token, nil
}

// queueUse queues the time of a token's use for storing, at most once a minute. It drops the use if the queue is full
// because NATS is slow.
func (t *Tokens) queueUse(id string) {
	now := t.Now()
	t.mu.Lock()
	defer t.mu.Unlock()
	if now.Sub(t.lastUse[id]) < lastUseInterval {
		return
	}
	select {
	case t.uses <- tokenUse{id, now}:
		t.lastUse[id] = now
	default:
	}
}

func (t *Tokens) storeUses(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case u := <-t.uses:
			ctx, cancel := context.WithTimeout(ctx, bucket.Timeout)
			// If two processes write, the later write wins. The time need not be exact.
			_, err := t.bucket.Mesh.JetStream().Publish(ctx, t.bucket.Subject(usedKey+u.id), []byte(u.at.UTC().Format(time.RFC3339)), jetstream.WithRetryAttempts(0))
			cancel()
			if err != nil {
				t.log.Debug().Err(err).Str("token", u.id).Msg("cannot record the use of a token")
			}
		}
	}
}
