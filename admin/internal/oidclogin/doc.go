// Package oidclogin logs people in at an OpenID Connect provider, with the authorization code flow and PKCE.
//
//	console ── Begin ──▶ provider ── Finish ──▶ console ── Person, on each request ──▶ End
//	        attempt cookie          session cookie
//
// Both cookies are encrypted and authenticated with a key that each admin server derives from the client secret and
// the backup key. Without a backup key it takes the admin servers' random key, once it has read that from NATS. So any
// server can finish a login that another began, and a request needs neither NATS, Postgres nor the provider. A session
// holds groups, not permissions, so a changed mapping applies to it. The provider's tokens are not kept.
//
// Only logouts are stored, in the bucket mesh-admin, until their sessions would have expired.
package oidclogin
