package audit

import (
	"cmp"
	"encoding/json"
	"net/http"
	"slices"
	"strings"

	"jetmesh/admin/client"
	"jetmesh/internal/text/clip"
	"jetmesh/internal/text/quantity"
)

// A namedRecord has the fields that can identify a record of any kind to a person.
type namedRecord struct {
	Name, EventType, CommandType, AggregateType, AggregateID string
	ID, Schedule                                             string // a recurring event has a schedule, and its id is its name
	Kind, Selection                                          string // set only if the record is a job
	Total                                                    *int
	Record, Endpoint                                         json.RawMessage
}

// TargetName returns a readable name for the record in an action's response. The name is stored in the audit entry,
// which outlives the record.
func TargetName(response []byte) string {
	var r namedRecord
	if json.Unmarshal(response, &r) != nil {
		return ""
	}
	kind := cmp.Or(r.EventType, r.CommandType, r.Name)
	name := ""
	switch {
	case r.Total != nil && r.Kind != "":
		_, nouns, _ := strings.Cut(r.Kind, "-")
		name = quantity.Of(*r.Total, strings.TrimSuffix(strings.ReplaceAll(nouns, "-", " "), "s"))
		if r.Selection != "" {
			name += " (" + r.Selection + ")"
		}
	case r.Schedule != "":
		name = r.ID
	case kind != "" && r.AggregateID != "":
		name = kind + " of " + strings.TrimSpace(r.AggregateType+" "+r.AggregateID)
	case kind != "":
		name = kind
	case r.Record != nil:
		return TargetName(r.Record)
	case r.Endpoint != nil:
		return TargetName(r.Endpoint)
	}
	return clip.Text(name, 256)
}

var bulkActions = []string{"replayEvents", "skipEvents", "failEvents", "dispatchEvents", "replayCommands", "skipCommands", "failCommands", "succeedCommands",
	"replayDeadLetters", "discardDeadLetters", "replayToWebhookEndpoint"}

// wasPreview recognizes a preview whose entry lacks DryRun. A preview has status 200, and a started
// job has 202.
func wasPreview(e *client.AuditEntry) bool {
	return e.Status == http.StatusOK && slices.Contains(bulkActions, e.Action)
}
