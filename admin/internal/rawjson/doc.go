// Package rawjson encodes responses and masks fields in JSON payloads, while keeping all other bytes of a payload
// unchanged.
package rawjson
