package backup

import (
	"encoding/json"
	"slices"
	"strings"

	"jetmesh/admin/notify"
	"jetmesh/internal/engine"
	"jetmesh/internal/natsx/floors"
	"jetmesh/internal/webhooks/endpoints"
	"jetmesh/internal/webhooks/hookstream"
	"jetmesh/mesh"
	"jetmesh/webhook"
)

// A Kind is a type of document that is backed up.
type Kind struct {
	name   string
	bucket func(mesh.Names) string
	prefix string // the prefix of this kind's keys in the bucket
	// strip returns a document's display name, and the document without its secrets. without is nil if the document has
	// no secrets.
	strip func(data []byte) (name string, without any, err error)
}

// The kinds that are backed up. The id of a [State] has the form subscription.endpoint.
var (
	Token     = &Kind{"token", mesh.Names.AdminBucket, "token.", stripToken}
	Rule      = &Kind{"rule", mesh.Names.RulesBucket, "rule.", stripRule}
	Endpoint  = &Kind{"endpoint", mesh.Names.WebhooksBucket, "endpoint.", stripEndpoint}
	EventType = &Kind{"event type", mesh.Names.WebhooksBucket, hookstream.CatalogPrefix, stripEventType} // an entry of the catalog, on which tenants' endpoints depend
	State     = &Kind{"state", mesh.Names.FloorsBucket, string(floors.Endpoint), stripState}             // an endpoint's state: whether it is disabled, and why
)

var kinds = []*Kind{Token, Rule, EventType, Endpoint, State}

func (k *Kind) String() string { return k.name }

// documents returns the kind's bucket, which may also hold documents of other kinds.
func (k *Kind) documents(m *mesh.Mesh) engine.Documents {
	return engine.Documents{Mesh: m, Bucket: k.bucket(m.Names)}
}

func (k *Kind) id(key string) string { return strings.TrimPrefix(key, k.prefix) }

func stripToken(data []byte) (string, any, error) {
	var token struct{ Name string }
	err := json.Unmarshal(data, &token)
	return token.Name, nil, err // only the token's hash is stored, and it is no secret
}

// isRevoked reports whether a token's document marks it as revoked.
func isRevoked(data []byte) bool {
	var token struct{ RevokedAt string }
	return json.Unmarshal(data, &token) == nil && token.RevokedAt != ""
}

// stripRule masks the receivers' URLs, because chat services put a secret in the path. A rule cannot send without them,
// so the stripped rule is disabled.
func stripRule(data []byte) (string, any, error) {
	var r notify.Rule
	if err := json.Unmarshal(data, &r); err != nil {
		return "", nil, err
	}
	if !slices.ContainsFunc(r.Receivers, func(to notify.Receiver) bool { return to.Shown() != to }) {
		return r.Name, nil, nil
	}
	for i, to := range r.Receivers {
		r.Receivers[i] = to.Shown()
	}
	r.Enabled = false
	return r.Name, r, nil
}

func stripEndpoint(data []byte) (string, any, error) {
	var e endpoints.Endpoint
	if err := json.Unmarshal(data, &e); err != nil {
		return "", nil, err
	}
	e = e.Shown()
	e.Settings.Secrets = nil
	return e.Name, e, nil
}

func stripEventType(data []byte) (string, any, error) {
	var t struct{ Name string }
	err := json.Unmarshal(data, &t)
	return t.Name, nil, err
}

func stripState(data []byte) (string, any, error) {
	var st webhook.State
	err := json.Unmarshal(data, &st)
	if st.Disabled {
		return "disabled", nil, err
	}
	return "enabled", nil, err
}
