package operate

import (
	"errors"
	"strconv"
	"strings"
	"time"
)

// A Moment is a flag's value: a time, or a duration from now. Ahead durations are in the future.
type Moment struct {
	Time  time.Time
	Ahead bool
	text  string
}

// Set takes 2026-01-31T08:00:00Z, 90m or 7d.
func (m *Moment) Set(text string) error {
	at, err := time.Parse(time.RFC3339, text)
	if err != nil {
		d, ok := duration(text)
		if !ok {
			return errors.New("must be a time like 2026-01-31T08:00:00Z, or a duration like 90m or 7d")
		}
		if !m.Ahead {
			d = -d
		}
		at = time.Now().Add(d)
	}
	m.Time, m.text = at.UTC(), text
	return nil
}

func duration(text string) (time.Duration, bool) {
	if days, ok := strings.CutSuffix(text, "d"); ok {
		n, err := strconv.ParseUint(days, 10, 15)
		return time.Duration(n) * 24 * time.Hour, err == nil
	}
	d, err := time.ParseDuration(text)
	return d, err == nil && d >= 0
}

func (m *Moment) String() string { return m.text }

// Type names the flag's value in help.
func (m *Moment) Type() string { return "time" }
