package redact

import (
	"encoding/base64"
	"encoding/json"
	"mime"
	"reflect"
	"slices"
	"strings"

	"jetmesh/admin/client"
	"jetmesh/admin/internal/rawjson"
	"jetmesh/internal/engine/action"
	"jetmesh/internal/engine/taps"
	"jetmesh/internal/tenant"
	"jetmesh/mesh"
)

// Payloads masks the values of the named fields, at any depth, in all payloads of a response, and in their
// headers of the same names.
func Payloads(v reflect.Value, fields []string) {
	switch {
	case v.Type() == reflect.TypeFor[json.RawMessage]():
		if v.CanSet() && v.Len() > 0 {
			v.SetBytes(rawjson.Mask(v.Bytes(), fields))
		}
	case v.Kind() == reflect.Pointer && !v.IsNil():
		Payloads(v.Elem(), fields)
	case v.Kind() == reflect.Slice && v.Type().Elem().Kind() == reflect.Struct:
		for i := range v.Len() {
			Payloads(v.Index(i), fields)
		}
	case v.Kind() == reflect.Struct && v.Type().PkgPath() != "time":
		if consumer := v.FieldByName("Consumer"); consumer.Kind() == reflect.String {
			fields = fieldsFor(consumer.String(), fields)
		}
		for i := range v.NumField() {
			Payloads(v.Field(i), fields)
		}
		if slices.Contains(withTenantHeader, v.Type()) {
			if f := v.FieldByName("Tenant"); f.CanSet() && f.Len() > 0 {
				f.SetString(hideHeaders(map[string]string{tenant.Header: f.String()}, fields)[tenant.Header])
			}
		}
		if f := v.FieldByName("PayloadBase64"); f.CanSet() {
			f.SetString(hideInBase64(f.String(), fields))
			if hidden := v.FieldByName("PayloadHidden"); hidden.CanSet() && hidesWhole(v, fields) {
				f.SetString("")
				hidden.SetBool(true)
			}
			if headers := v.FieldByName("Headers"); headers.CanSet() && headers.Len() > 0 {
				headers.Set(reflect.ValueOf(hideHeaders(headers.Interface().(map[string]string), fields)))
			}
		}
	}
}

// withTenantHeader lists the records whose field Tenant repeats a header.
var withTenantHeader = []reflect.Type{reflect.TypeFor[client.Event](), reflect.TypeFor[client.EventDetail](), reflect.TypeFor[client.PublishedEvent]()}

// HidesTenant reports whether the fields include the header that names an event's tenant.
func HidesTenant(fields []string) bool { return lists(fields, tenant.Header) }

// hidesWhole reports whether a record's payload is left out, because it is not JSON and so may contain a hidden field
// unnoticed. That applies to published events and their copies. Clients rely on getting other such payloads, so those
// are left out only if fields names their content type.
func hidesWhole(record reflect.Value, fields []string) bool {
	payload, _ := base64.StdEncoding.DecodeString(record.FieldByName("PayloadBase64").String())
	headers, _ := record.FieldByName("Headers").Interface().(map[string]string)
	e := mesh.Event{Payload: payload, Headers: headers, ContentType: record.FieldByName("ContentType").String()}
	return isLeftOut(&e, record.Type() == reflect.TypeFor[client.PublishedEvent](), fields)
}

func isLeftOut(e *mesh.Event, published bool, fields []string) bool {
	if len(e.Payload) == 0 || json.Valid(e.Payload) {
		return false
	}
	media, _, _ := mime.ParseMediaType(e.ContentType)
	return published || e.Headers[mesh.PublishedIDHeader] != "" || lists(fields, media)
}

// ShownPayload returns what [Payloads] leaves of an event's payload. A published event has no consumer.
func ShownPayload(e *mesh.Event, fields []string) []byte {
	switch {
	case len(fields) == 0:
		return e.Payload
	case isLeftOut(e, e.Consumer == "", fields):
		return nil
	}
	return rawjson.Mask(e.Payload, fieldsFor(e.Consumer, fields))
}

// fieldsFor also hides a command's payload in the event that carries it and in a tap's copy, where it is in base64.
func fieldsFor(consumer string, fields []string) []string {
	if len(fields) == 0 || consumer != action.CommandsConsumer && !taps.IsConsumerOn(consumer, action.CommandsConsumer) {
		return fields
	}
	return append(slices.Clip(fields), "payload")
}

func lists(fields []string, name string) bool {
	return hidesAny(fields) || slices.ContainsFunc(fields, func(field string) bool { return strings.EqualFold(field, name) })
}

// hideHeaders returns a copy, because a view may share the map.
func hideHeaders(headers map[string]string, fields []string) map[string]string {
	shown := make(map[string]string, len(headers))
	for name, value := range headers {
		if name != mesh.PublishedIDHeader && lists(fields, name) {
			shown[name] = hiddenValue
		} else {
			shown[name] = string(rawjson.Mask([]byte(value), fields))
		}
	}
	return shown
}

// hideInBase64 masks a payload that is JSON but is shown in base64, because it is not UTF-8 or has another content
// type.
func hideInBase64(text string, fields []string) string {
	payload, err := base64.StdEncoding.DecodeString(text)
	if err != nil || !json.Valid(payload) {
		return text
	}
	return base64.StdEncoding.EncodeToString(rawjson.Mask(payload, fields))
}
