package oidclogin

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"time"

	"github.com/coreos/go-oidc/v3/oidc"
	"golang.org/x/oauth2"

	"jetmesh/admin/internal/access"
	"jetmesh/admin/internal/bucket"
)

// Reasons why a login fails. The console has a text for each, so that no text from an address is shown.
const (
	Unavailable = "unavailable" // the provider does not answer
	Expired     = "expired"     // this browser began no such login, or too long ago
	Denied      = "denied"      // the provider refused the person
	NoGroup     = "no_group"    // none of the person's groups has a permission
	Failed      = "failed"      // the log has the cause
)

const (
	// attemptCookie is followed by the state, so that logins in several tabs do not replace each other.
	attemptCookie   = "jetmesh_login_"
	attemptLifetime = 15 * time.Minute
)

// An attempt is a login that waits for the provider.
type attempt struct {
	Nonce    string    `json:"nonce"`
	Verifier string    `json:"verifier"`
	Page     string    `json:"page"` // the address to return to
	Expires  time.Time `json:"expires"`
}

// A Redirect is the response to one step of a login.
type Redirect struct {
	URL     string
	Cookies []*http.Cookie
	Person  *access.Person // set if the provider has named the person, even if they are refused
	Failure string         // empty if the step succeeded
}

func (r Redirect) failed(reason string) Redirect {
	r.URL, r.Failure = r.URL+"#login="+reason, reason
	return r
}

// Begin sends the browser to the provider. The query's next is the page to return to. With again, the provider asks
// for an account even if it remembers one.
func (l *Login) Begin(ctx context.Context, query url.Values) Redirect {
	page := l.page(query.Get("next"))
	d, err := l.provider.discover(ctx)
	if err != nil {
		return Redirect{URL: page}.failed(Unavailable)
	}
	state := rand.Text()
	a := attempt{Nonce: rand.Text(), Verifier: oauth2.GenerateVerifier(), Page: page, Expires: l.now().Add(attemptLifetime)}
	options := []oauth2.AuthCodeOption{oidc.Nonce(a.Nonce), oauth2.S256ChallengeOption(a.Verifier)}
	if query.Has("again") {
		options = append(options, oauth2.SetAuthURLParam("prompt", "login"))
	}
	return Redirect{URL: d.oauth.AuthCodeURL(state, options...), Cookies: []*http.Cookie{l.attemptCookie(state, &a)}}
}

// attemptCookie returns the cookie that holds an attempt, or removes it if a is nil.
func (l *Login) attemptCookie(state string, a *attempt) *http.Cookie {
	name, value := attemptCookie+state, ""
	if a != nil {
		value = l.seal(name, a)
	}
	c := l.cookie(name, value, attemptLifetime)
	c.Path = l.console.EscapedPath() + CallbackPath // abandoned attempts must not enlarge other requests
	return c
}

// Finish handles the browser's return from the provider, and starts the session. cookie returns a request's cookie.
func (l *Login) Finish(ctx context.Context, query url.Values, cookie func(name string) string) Redirect {
	state := query.Get("state")
	var a attempt
	if name := attemptCookie + state; !l.open(name, cookie(name), &a) || l.now().After(a.Expires) {
		return Redirect{URL: l.page("")}.failed(Expired)
	}
	r := Redirect{URL: a.Page, Cookies: []*http.Cookie{l.attemptCookie(state, nil)}}
	if query.Get("error") == "access_denied" {
		return r.failed(Denied)
	}
	d, err := l.provider.discover(ctx)
	if err != nil {
		return r.failed(Unavailable)
	}
	who, err := l.identify(oidc.ClientContext(ctx, l.provider.client), d, a, query)
	if err != nil {
		err = l.provider.safe(err, query.Get("code"), a.Verifier)
		l.cfg.Logger.Warn().Err(err).Str("issuer", l.cfg.Issuer).Msg("a login at the provider failed")
		return r.failed(Failed)
	}
	s := session{
		ID: rand.Text(), Owner: bucket.Digest(l.cfg.Issuer, who.subject), Name: who.name, Groups: l.cfg.Groups.Keys(who.groups),
		Expires: l.now().Add(l.cfg.Lifetime).UTC().Truncate(time.Second),
	}
	if r.Person = l.personOf(s); len(s.Groups) == 0 {
		l.cfg.Logger.Warn().Str("actor", who.name).Str("claim", l.cfg.GroupsClaim).Int("group_count", len(who.groups)).
			Strs("groups", who.groups[:min(len(who.groups), 20)]).Msg("login refused: none of the person's groups has a permission")
		return r.failed(NoGroup)
	}
	r.Cookies = append(r.Cookies, l.cookie(SessionCookie, l.seal(SessionCookie, s), l.cfg.Lifetime))
	return r
}

// identify exchanges the code for an ID token, verifies the token, and reads the person from it.
func (l *Login) identify(ctx context.Context, d *discovery, a attempt, query url.Values) (identity, error) {
	if query.Has("error") {
		return identity{}, fmt.Errorf("the provider answered %q: %q", query.Get("error"), query.Get("error_description"))
	}
	tokens, err := d.oauth.Exchange(ctx, query.Get("code"), oauth2.VerifierOption(a.Verifier))
	if err != nil {
		return identity{}, fmt.Errorf("exchange the code: %w", err)
	}
	raw, _ := tokens.Extra("id_token").(string)
	token, err := d.Verifier(&oidc.Config{ClientID: l.cfg.ClientID}).Verify(ctx, raw)
	if err != nil {
		return identity{}, fmt.Errorf("verify the ID token: %w", err)
	}
	var c claims
	switch err := token.Claims(&c); {
	case err != nil:
		return identity{}, err
	case token.Nonce != a.Nonce:
		return identity{}, errors.New("the ID token has another login's nonce")
	case token.Subject == "":
		return identity{}, errors.New("the ID token has no subject")
	case c["azp"] != nil && c["azp"] != l.cfg.ClientID:
		return identity{}, errors.New("the ID token was issued to another client")
	}
	_, hasGroups := c.groups(l.cfg.GroupsClaim)
	if (!hasGroups || c.name() == "") && d.UserInfoEndpoint() != "" {
		if err := c.addUserInfo(ctx, d, tokens, token.Subject); err != nil && !hasGroups {
			err = l.provider.safe(err, tokens.AccessToken)
			return identity{}, fmt.Errorf("the ID token has no claim %q, and userinfo failed: %w", l.cfg.GroupsClaim, err)
		}
	}
	return c.identity(token.Subject, l.cfg.GroupsClaim)
}
