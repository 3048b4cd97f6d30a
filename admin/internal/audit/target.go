package audit

import (
	"cmp"
	"encoding/json"
	"net/http"
	"slices"
	"strings"

	"jetmesh/admin/client"
	"jetmesh/admin/internal/render"
	"jetmesh/internal/clip"
)

// A namedRecord has the fields by which people know a record of any kind.
type namedRecord struct {
	Name, EventType, CommandType, AggregateType, AggregateID string
	Kind, Selection                                          string // of a job
	Total                                                    *int
	Record, Endpoint                                         json.RawMessage
}

// TargetName describes the record in an action's response. It is stored with the entry, which outlives the record.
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
		name = render.Count(*r.Total, strings.TrimSuffix(strings.ReplaceAll(nouns, "-", " "), "s"))
		if r.Selection != "" {
			name += " (" + r.Selection + ")"
		}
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

// wasPreview recognizes a preview that an earlier release recorded as an action: a job is answered with 202.
func wasPreview(e *client.AuditEntry) bool {
	return e.Status == http.StatusOK && slices.Contains(bulkActions, e.Action)
}
