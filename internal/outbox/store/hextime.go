package store

import (
	"fmt"
	"strconv"
	"strings"
	"time"
)

// HexTimes returns a select list that encodes timestamptz expressions in hex, which no datestyle of a session changes.
func HexTimes(expressions ...string) string {
	return "encode(timestamptz_send(" + strings.Join(expressions, "), 'hex'), encode(timestamptz_send(") + "), 'hex')"
}

const year2000 = 946_684_800 // 2000-01-01 in Unix seconds

// ParseHexTime decodes a column of [HexTimes]. Postgres' binary timestamp counts microseconds since the year 2000.
func ParseHexTime(text string) (time.Time, error) {
	bits, err := strconv.ParseUint(text, 16, 64)
	if err != nil {
		return time.Time{}, fmt.Errorf("decode a time: %w", err)
	}
	micros := int64(bits)
	return time.Unix(year2000+micros/1e6, micros%1e6*1e3), nil
}

// TimeText formats a time for Postgres, or returns nil for the zero time. Postgres has no year 0, so that becomes 1 BC.
func TimeText(t time.Time) *string {
	if t.IsZero() {
		return nil
	}
	text := t.UTC().Format("2006-01-02T15:04:05.000000Z")
	if year, rest, _ := strings.Cut(text, "-"); year == "0000" {
		text = "0001-" + rest + " BC"
	}
	return &text
}
