package server

import (
	"bytes"
	"encoding/base64"
	"encoding/csv"
	"encoding/json"
	"reflect"
	"slices"
	"strings"
	"time"
)

// These are the columns of CSV exports, named as in JSON. Scripts load the files into fixed tables, so even a new column
// at the end would break them.
var (
	eventColumns = []string{"id", "status", "consumer", "eventType", "aggregateType", "aggregateId", "idempotencyKey", "traceId", "retryCount", "maxRetries",
		"nextRetryAt", "errorCode", "errorMessage", "createdAt", "updatedAt", "publishedAt", "settledAt", "replacedBy", "replaces"}
	payloadColumns    = []string{"contentType", "payload", "payloadBase64", "headers", "withheld"}
	deadLetterColumns = []string{"seq", "eventId", "subscription", "consumer", "eventType", "aggregateType", "aggregateId", "idempotencyKey", "traceId",
		"retryCount", "errorCode", "errorMessage", "diedAt"}
	groupColumns = []string{"fingerprint", "status", "consumer", "subscription", "eventType", "aggregateType", "errorCode", "error", "total", "retryable", "exhausted",
		"firstSeenAt", "lastSeenAt", "nextRetryAt", "sampleId", "sampleError", "variants"}
	auditColumns = []string{"seq", "at", "actor", "action", "target", "targetName", "outcome", "code", "reason", "dryRun", "eventId", "count", "remote", "tokenId", "outbox", "requestId", "traceId",
		"movedFrom", "movedTo"}
)

// An exportFormat writes the items of a list, which are structs of package client.
type exportFormat struct {
	extension, mediaType string
	begin                func(to *bytes.Buffer, columns []string)
	write                func(to *bytes.Buffer, columns []string, item reflect.Value) error
}

var exportFormats = map[string]exportFormat{
	"csv":   {"csv", "text/csv; charset=utf-8", func(to *bytes.Buffer, columns []string) { to.WriteString(strings.Join(columns, ",") + "\n") }, writeCSV},
	"jsonl": {"jsonl", "application/jsonl", func(*bytes.Buffer, []string) {}, writeLine},
}

func writeCSV(to *bytes.Buffer, columns []string, item reflect.Value) error {
	cells := make([]string, len(columns))
	for field, value := range item.Fields() {
		name, options, _ := strings.Cut(field.Tag.Get("json"), ",")
		i := slices.Index(columns, name)
		if i < 0 || options != "" && value.IsZero() {
			continue
		}
		text, err := cellOf(value)
		if err != nil {
			return err
		}
		cells[i] = escapeFormula(strings.ToValidUTF8(text, "\ufffd"))
	}
	return csv.NewWriter(to).WriteAll([][]string{cells})
}

func cellOf(value reflect.Value) (string, error) {
	switch v := value.Interface().(type) {
	case json.RawMessage:
		return string(v), nil
	case time.Time:
		return v.UTC().Format(time.RFC3339Nano), nil
	}
	if value.Kind() == reflect.String {
		return value.String(), nil
	}
	text, err := json.Marshal(value.Interface())
	return string(text), err
}

// escapeFormula keeps a spreadsheet from running a cell as a formula. Some spreadsheets ignore leading white space, so
// it does too.
func escapeFormula(cell string) string {
	if text := strings.TrimLeft(cell, " \t\r\n"); text != "" && strings.ContainsRune("=+-@", rune(text[0])) {
		return "'" + cell
	}
	return cell
}

// writeLine writes an item as one line of JSON. That removes a payload's white space, so an affected payload is also
// included in base64.
func writeLine(to *bytes.Buffer, _ []string, item reflect.Value) error {
	if field := item.FieldByName("Payload"); field.IsValid() && field.Len() > 0 {
		var compact bytes.Buffer
		if err := json.Compact(&compact, field.Bytes()); err != nil {
			return err
		}
		if compact.Len() != field.Len() {
			item.FieldByName("PayloadBase64").SetString(base64.StdEncoding.EncodeToString(field.Bytes()))
		}
	}
	encoder := json.NewEncoder(to)
	encoder.SetEscapeHTML(false)
	return encoder.Encode(item.Interface())
}
