package oidclogin

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/coreos/go-oidc/v3/oidc"
	"golang.org/x/oauth2"
)

// exchange trades a code for tokens. Providers take the client secret either in a header or in the body. Package oauth2
// would try both too, but report only the second error, which is invalid_client whatever the first was.
func (d *discovery) exchange(ctx context.Context, code, verifier string) (*oauth2.Token, error) {
	try := func(style oauth2.AuthStyle) (*oauth2.Token, error) {
		cfg := *d.oauth
		cfg.Endpoint.AuthStyle = style
		return cfg.Exchange(ctx, code, oauth2.VerifierOption(verifier))
	}
	tokens, first := try(oauth2.AuthStyleInHeader)
	if first == nil {
		return tokens, nil
	}
	tokens, second := try(oauth2.AuthStyleInParams)
	if second == nil {
		return tokens, nil
	}
	if refusal, ok := errors.AsType[*oauth2.RetrieveError](second); ok && refusal.ErrorCode == "invalid_client" || second.Error() == first.Error() {
		return nil, first
	}
	return nil, fmt.Errorf("%w; with the secret in the body: %w", first, second)
}

// accessTokenGroups reads the groups from an access token, the only place where Keycloak lists roles by default. The
// provider must have signed the token for this person and this client.
func (l *Login) accessTokenGroups(ctx context.Context, d *discovery, raw, subject string) (names []string, found bool) {
	token, err := d.Verifier(&oidc.Config{SkipClientIDCheck: true}).Verify(ctx, raw) // its audience is an API
	var c claims
	if err != nil || token.Claims(&c) != nil || token.Subject != subject {
		return nil, false // many providers' access tokens are opaque
	}
	if c["azp"] != l.cfg.ClientID && (c["azp"] != nil || !slices.Contains(token.Audience, l.cfg.ClientID)) {
		return nil, false
	}
	return c.groups(l.cfg.GroupsClaim)
}
