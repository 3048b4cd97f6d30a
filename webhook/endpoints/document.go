package endpoints

import (
	"encoding/json"
	"time"
)

// An envelope hides an endpoint from release 0.1, which ignores unknown fields and would, for example, send one
// tenant the events of all tenants. Endpoints that use newer features are stored under V2. Release 0.1 sees an
// endpoint without URL and consumers: it neither runs nor changes it, and leaves its failures alone.
type envelope struct {
	ID        string          `json:"id"`
	Name      string          `json:"name"`
	CreatedAt time.Time       `json:"createdAt"`
	V2        *endpointFields `json:"v2"`
}

// endpointFields is an Endpoint without its methods, so that MarshalJSON and UnmarshalJSON do not recurse.
type endpointFields Endpoint

func (e *Endpoint) needsEnvelope() bool {
	return e.Owner || e.Queued() || len(e.Headers()) > 0 || e.Ordered || e.Batch > 1 || e.Transform != "" || e.Settings.TLS != nil || e.Settings.OAuth != nil
}

// MarshalJSON returns the stored form, with all secrets.
func (e Endpoint) MarshalJSON() ([]byte, error) {
	if e.needsEnvelope() {
		return json.Marshal(envelope{e.ID, e.Name, e.CreatedAt, (*endpointFields)(&e)})
	}
	return json.Marshal(endpointFields(e))
}

// UnmarshalJSON reads the stored form of any release.
func (e *Endpoint) UnmarshalJSON(data []byte) error {
	err := json.Unmarshal(data, &struct {
		*endpointFields
		V2 *endpointFields `json:"v2"`
	}{(*endpointFields)(e), (*endpointFields)(e)})
	e.setSecretSchemes() // releases before 0.3 drop the secrets' schemes when they save an endpoint
	return err
}
