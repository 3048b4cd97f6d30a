package admin

import (
	"context"
	"strings"
	"time"

	"github.com/rs/zerolog"

	"jetmesh/admin/internal/access"
	"jetmesh/internal/operator/backup"
	"jetmesh/mesh"
)

// A Token grants access to the API. Only the SHA-256 of its secret is stored, which is safe because the secret has 130
// random bits.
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
func (t *Token) May(permission string) bool {
	return (&access.Token{Permissions: t.Permissions}).May(permission)
}

// State returns "active", "expired" or "revoked", as of now.
func (t *Token) State(now time.Time) string {
	switch {
	case !t.RevokedAt.IsZero():
		return "revoked"
	case !(&access.Token{ExpiresAt: t.ExpiresAt}).Valid(now):
		return "expired"
	}
	return "active"
}

// A Tenant limits a token to one customer's webhook endpoints and their deliveries. A tenant's token has no
// permissions.
type Tenant struct {
	Name      string   `json:"name"`      // the value of the header "tenant"
	Consumers []string `json:"consumers"` // consumers whose events the tenant's endpoints may receive; default "webhook"
}

// Tokens stores the API's tokens in the bucket mesh-admin. [Tokens.Run] caches them and watches for changes. While NATS
// is unreachable, a token is valid if the cache or the copy in Postgres has it, and neither says that it is revoked.
// Methods are safe for concurrent use.
type Tokens struct {
	// Backup keeps a copy of each token in Postgres. If it is nil, no copies are made. Set it before the first use.
	Backup *backup.Backup

	store *access.Tokens
}

// NewTokens creates the store. Without Run it knows only the tokens that it looks up.
func NewTokens(m *mesh.Mesh, log zerolog.Logger) *Tokens {
	t := new(Tokens)
	t.store = access.NewTokens(m, log, func() *backup.Backup { return t.Backup })
	return t
}

// Create stores a new token and returns its text, which is not stored and cannot be read again. name has 1 to 128
// bytes. permissions has at least one of [Permissions], of the sets "viewer", "operator" and "admin", or "*". A permission
// or set may name a subscriber, as in "operator@mail", and then reaches only that subscriber's records. The token
// stores a set's permissions, not its name. A token with a lifetime of 0 never expires.
func (t *Tokens) Create(ctx context.Context, name string, permissions []string, lifetime time.Duration) (Token, string, error) {
	all, err := Permissions()
	if err != nil {
		return Token{}, "", err
	}
	if len(permissions) == 0 {
		return Token{}, "", &mesh.FieldError{Field: "permission", Reason: "is missing: give one or more of viewer, operator, admin, " + strings.Join(all, ", ") + ", or *"}
	}
	if err := access.CheckNames(permissions, all); err != nil {
		return Token{}, "", &mesh.FieldError{Field: "permission", Reason: err.Error()}
	}
	token, text, err := t.store.Create(ctx, access.Token{Name: name, Permissions: access.Expand(permissions)}, lifetime)
	return publicToken(token), text, err
}

// CreateForTenant is like [Tokens.Create], but limits the token to a tenant's webhook endpoints.
func (t *Tokens) CreateForTenant(ctx context.Context, name string, tenant Tenant, lifetime time.Duration) (Token, string, error) {
	token, text, err := t.store.CreateForTenant(ctx, name, access.Tenant(tenant), lifetime)
	return publicToken(token), text, err
}

// List returns all tokens, oldest first, with an empty SecretHash.
func (t *Tokens) List(ctx context.Context) ([]Token, error) {
	stored, err := t.store.List(ctx)
	if err != nil {
		return nil, err
	}
	list := make([]Token, len(stored))
	for i, token := range stored {
		list[i] = publicToken(token)
	}
	return list, nil
}

// Revoke invalidates a token permanently. The token stays in the list. Its backup is revoked first, so that a restore
// cannot revive it. An unreachable backup does not prevent the revocation. While NATS is unreachable, revoking the
// backup is enough.
func (t *Tokens) Revoke(ctx context.Context, id string) (Token, error) {
	token, err := t.store.Revoke(ctx, id)
	return publicToken(token), err
}

// Run caches the tokens and records when each is used, until ctx ends. It keeps running through NATS outages.
func (t *Tokens) Run(ctx context.Context) error { return t.store.Run(ctx) }

func publicToken(t access.Token) Token {
	return Token{
		ID: t.ID, Name: t.Name, Permissions: t.Permissions, CreatedAt: t.CreatedAt, ExpiresAt: t.ExpiresAt,
		RevokedAt: t.RevokedAt, LastUsedAt: t.LastUsedAt, Tenant: (*Tenant)(t.Tenant), SecretHash: t.SecretHash,
	}
}
