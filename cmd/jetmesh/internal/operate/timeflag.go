package operate

import (
	"errors"
	"time"

	"jetmesh/internal/text/input"
)

// A TimeFlag is a flag value that accepts a time or a duration. A duration counts back from now, or forward if Future
// is set.
type TimeFlag struct {
	Time     time.Time
	Future   bool
	Relative bool // it was given as a duration
	text     string
}

// Set accepts the formats of [input.Time] and [input.Duration].
func (m *TimeFlag) Set(text string) error {
	at, err := input.Time(text)
	if errors.Is(err, input.ErrNoZone) {
		return err
	}
	m.Relative = err != nil
	if m.Relative {
		d, err := input.Duration(text)
		if err != nil || d < 0 {
			return errors.New("must be an RFC 3339 time like 2026-01-31T08:00:00Z, a date like 2026-01-31, or a duration like 90m or 7d")
		}
		if !m.Future {
			d = -d
		}
		at = time.Now().Add(d)
	}
	m.Time = at.UTC()
	m.text = text
	return nil
}

func (m *TimeFlag) String() string { return m.text }

// Type names the flag's value in help.
func (m *TimeFlag) Type() string { return "time" }
