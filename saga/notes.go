package saga

import (
	"encoding/json"
	"time"
)

// relayNotes are what relays tell operators about a saga that is being undone. They share the column result with the
// [storedFailure].
type relayNotes struct {
	// Retrying is set once RetryFor has applied. eventstate.FailingSagaSQL looks for it.
	Retrying bool `json:"retrying,omitempty"`
	// BarrierRetention is that of the relay that gave the saga up, if it is shorter than the default.
	BarrierRetention time.Duration `json:"barrierRetentionNs,omitempty"`
}

// addTo returns the column's text with the notes added.
func (n relayNotes) addTo(stored string) string {
	fields := map[string]json.RawMessage{}
	added, _ := encode(n)               // its fields always encode
	_ = decode([]byte(stored), &fields) // most sagas have stored nothing
	_ = decode(added, &fields)
	if len(fields) == 0 {
		return stored
	}
	merged, _ := encode(fields) // they were JSON before
	return string(merged)
}
