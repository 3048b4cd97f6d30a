package cloudevent

import (
	"encoding/json"
	"errors"
)

// A run is one message with several events of an aggregate; see package internal/outbox/line. It has the headers of its
// first event, and HdrRun set to "1". Its body is a JSON array of parts. Its HdrSpecVersion is RunVersion, so that a reader
// that does not know runs refuses it. All of these are stored.
const (
	RunVersion = "jetmesh-run"
	HdrRun     = "mesh-run"
)

// A Part is the message that an event of a run would have by itself.
type Part struct {
	Subject string              `json:"subject"`
	Header  map[string][]string `json:"header"`
	Data    []byte              `json:"data"`
}

// ParseRun returns the parts of a message, or nil if it is no run or comes without its body.
func ParseRun(header map[string][]string, data []byte) (parts []Part, err error) {
	if len(data) == 0 || header[HdrRun] == nil {
		return nil, nil
	}
	if err := json.Unmarshal(data, &parts); err != nil {
		return nil, err
	}
	if len(parts) == 0 {
		return nil, errors.New("the run has no event")
	}
	return parts, nil
}
