package endpoints

import (
	"encoding/json"
	"testing"

	"jetmesh/webhook"
)

// A stored endpoint may lack the schemes of its secrets.
func TestOldSecretKeepsItsSchemeWhenAnEarlierReleaseSavedTheEndpoint(t *testing.T) {
	t.Parallel()
	const stored = `{"id":"a","defaultScheme":true,"settings":{"Scheme":"","Secrets":[{"Value":"a plain secret"},{"Value":"whsec_b2xk"}]}}`
	var e Endpoint
	if err := json.Unmarshal([]byte(stored), &e); err != nil {
		t.Fatal(err)
	}
	if s := e.Settings.Secrets; s[0].Scheme != "" || s[1].Scheme != webhook.SchemeBoth {
		t.Errorf("got the schemes %q and %q, want none and both", s[0].Scheme, s[1].Scheme)
	}
}
