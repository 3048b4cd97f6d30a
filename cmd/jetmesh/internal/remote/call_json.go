package remote

import (
	"bytes"
	"encoding/json"
	"errors"
	"maps"
	"slices"
	"strings"

	"jetmesh/cmd/jetmesh/internal/operate"
)

// remark adds a field to the documents that printJSON prints. It is for facts that the text has and the response lacks.
func (c *adminCall) remark(field string, value any) {
	if c.remarks == nil {
		c.remarks = map[string]any{}
	}
	c.remarks[field] = value
}

// printJSON prints a response, which must be an object, followed by the remarks for which it has no field.
func (c *adminCall) printJSON(body []byte) error {
	if len(c.remarks) == 0 {
		return c.printWithWarning(body)
	}
	var fields map[string]json.RawMessage
	if err := json.Unmarshal(body, &fields); err != nil {
		return err
	}
	added := maps.Clone(c.remarks)
	maps.DeleteFunc(added, func(field string, _ any) bool { return fields[field] != nil })
	tail, err := json.Marshal(added)
	switch {
	case err != nil:
		return err
	case len(fields) == 0:
		body = tail
	case len(added) > 0: // joined as text, which keeps the order of the response's fields
		body = slices.Concat(bytes.TrimSuffix(bytes.TrimSpace(body), []byte("}")), []byte(","), tail[1:])
	}
	return c.printWithWarning(body)
}

// printWithWarning prints an object, with the command's warning after any that the object has.
func (c *adminCall) printWithWarning(body []byte) error {
	if c.warning == "" {
		return operate.PrintJSON(c.out, body)
	}
	var fields map[string]json.RawMessage
	var own struct{ Warning string }
	if err := errors.Join(json.Unmarshal(body, &fields), json.Unmarshal(body, &own)); err != nil {
		return err
	}
	fields["warning"], _ = json.Marshal(strings.TrimSpace(own.Warning + " " + c.warning)) // a string always encodes
	body, err := json.Marshal(fields)
	if err != nil {
		return err
	}
	return operate.PrintJSON(c.out, body)
}
