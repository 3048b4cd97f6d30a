package endpoints

import (
	"encoding/json"
	"time"
)

// An envelope is the stored form of an endpoint, with its fields under V2. An old release has also stored them flat.
type envelope struct {
	ID        string          `json:"id"`
	Name      string          `json:"name"`
	CreatedAt time.Time       `json:"createdAt"`
	V2        *endpointFields `json:"v2"`
}

// endpointFields is an Endpoint without its methods, so that MarshalJSON and UnmarshalJSON do not recurse.
type endpointFields Endpoint

// MarshalJSON returns the stored form, with all secrets.
func (e Endpoint) MarshalJSON() ([]byte, error) {
	return json.Marshal(envelope{e.ID, e.Name, e.CreatedAt, (*endpointFields)(&e)})
}

// UnmarshalJSON reads both stored forms. An endpoint that was stored without allTenants keeps what it got: the events
// of all tenants, or the types that it names or has received.
func (e *Endpoint) UnmarshalJSON(data []byte) error {
	e.AllTenants = true
	err := json.Unmarshal(data, &struct {
		*endpointFields
		V2 *endpointFields `json:"v2"`
	}{(*endpointFields)(e), (*endpointFields)(e)})
	if e.AllTenants && e.Tenant != "" {
		e.AllTenants = false
		e.Named = e.exactTypes()
		e.Inheriting = e.takesUnnamedTypes()
	}
	e.setSecretSchemes() // a stored endpoint may lack its secrets' schemes
	return err
}
