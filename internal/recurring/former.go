package recurring

import (
	"cmp"
	"time"
)

// A Former is a timing that was replaced before a relay had made all its events. It is an element of the column
// former_timings.
type Former struct {
	Cron        string    `json:"cron"`
	Zone        string    `json:"zone"`
	EveryMillis int64     `json:"every_ms"`
	Since       time.Time `json:"since"` // the row's column since, before the change
	Until       time.Time `json:"until"`
}

// A period is a former timing that has been parsed.
type period struct {
	times Times
	wrong bool // it has no occurrences
	until time.Time
	zone  string
}

// Continue returns times that follow each former timing until its change, and the first that has no event yet. since
// and next are the row's columns; next is nil if no relay has set it.
func (t Times) Continue(former []Former, since time.Time, next *time.Time) (_ Times, first time.Time) {
	if next != nil {
		since = *next
	} else if len(former) > 0 && former[len(former)-1].Until.Equal(since) { // otherwise it was resumed after the change
		since = former[0].Since
	}
	for _, f := range former {
		if f.Until.Before(since) {
			continue
		}
		times, err := Timing{f.Cron, f.Zone, time.Duration(f.EveryMillis) * time.Millisecond}.Parse()
		t.former = append(t.former, period{times, err != nil, f.Until, cmp.Or(f.Zone, "UTC")})
	}
	switch {
	case next == nil:
		return t, t.Next(since)
	case len(t.former) == 0:
		return t, t.byPresentRules(*next)
	}
	return t, *next
}

// Next returns the first occurrence after a time, or the zero time if the next five years have none.
func (t Times) Next(after time.Time) time.Time {
	for _, p := range t.former {
		if !after.Before(p.until) {
			continue
		}
		if !p.wrong {
			next := p.times.next(after)
			if !next.IsZero() && !next.After(p.until) {
				return next
			}
		}
		after = p.until
	}
	return t.next(after)
}

// FormerZone returns the zone of an occurrence of a former timing, or "" if that is the present zone.
func (t Times) FormerZone(at time.Time) string {
	for _, p := range t.former {
		if at.After(p.until) {
			continue
		}
		if p.zone == t.zone.String() { // a nil zone is UTC
			return ""
		}
		return p.zone
	}
	return ""
}
