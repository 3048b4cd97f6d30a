package store

import (
	"encoding/hex"
	"strings"
	"time"

	"jetmesh/internal/pg/anydriver"
)

// Write and Get run in the caller's transaction, and must not change its settings. In the text protocols, datestyle and
// bytea_output decide how times and bytes are formatted, and drivers parse only the defaults. So these statements
// select both as hex.

// HexColumns is rowColumns with times and payload in hex, for [scanHexColumns].
var HexColumns = func() string {
	pairs := []string{"o.payload", "encode(o.payload, 'hex')"}
	for _, column := range []string{timeColumn, "o.next_retry_at", "o.locked_at", "o.started_at",
		"o.created_at", "o.updated_at", "o.published_at", "o.settled_at"} {
		pairs = append(pairs, column, HexTimes(column))
	}
	return strings.NewReplacer(pairs...).Replace(RowColumns)
}()

func ScanHexColumns(scan anydriver.Scanner) (Row, error) {
	r, err := ScanColumns(WithHexTimes(scan))
	if err == nil && !r.SharesPayload() {
		r.Payload, err = hex.DecodeString(string(r.Payload))
	}
	if err == nil && r.Status == StatusScheduled { // a scheduled event's NotBefore is selected as next_retry_at
		r.NotBefore = *r.NextRetryAt
		r.NextRetryAt = nil
	}
	return r, err
}

// WithHexTimes is a scanner for a row whose times were all selected by [store.HexTimes].
func WithHexTimes(scan anydriver.Scanner) anydriver.Scanner {
	return func(dest ...any) error {
		for i, d := range dest {
			switch d := d.(type) {
			case *time.Time:
				dest[i] = &hexTime{func(t time.Time) { *d = t }}
			case **time.Time:
				dest[i] = &hexTime{func(t time.Time) { *d = &t }}
			}
		}
		return scan(dest...)
	}
}

// hexTime scans a column of [store.HexTimes]. For null it does not call set.
type hexTime struct{ set func(time.Time) }

func (h *hexTime) Scan(src any) error {
	var text string
	switch src := src.(type) {
	case nil:
		return nil
	case string:
		text = src
	case []byte:
		text = string(src)
	}
	t, err := ParseHexTime(text)
	if err == nil {
		h.set(t)
	}
	return err
}
