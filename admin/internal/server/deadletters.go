package server

import (
	"encoding/json"
	"net/url"
)

// limitDeadLetters turns the parameter outbox into the filter source, unless the request has one. Every server has the
// dead letters of all outboxes, so forwarding alone would not limit them. The request has been validated.
func (x *exchange) limitDeadLetters(outbox string) {
	switch x.op.ID {
	case "listDeadLetters", "exportDeadLetters":
		uri := x.c.Request().URI()
		query, _ := url.ParseQuery(string(uri.QueryString()))
		if query.Get("source") == "" {
			query.Set("source", outbox)
			uri.SetQueryString(query.Encode())
		}
	case "replayDeadLetters", "discardDeadLetters":
		var body, filter map[string]json.RawMessage
		if json.Unmarshal(x.body, &body) != nil || json.Unmarshal(body["filter"], &filter) != nil || filter == nil || filter["source"] != nil {
			return
		}
		filter["source"], _ = json.Marshal(outbox)
		body["filter"], _ = json.Marshal(filter)
		x.body, _ = json.Marshal(body)
	}
}
