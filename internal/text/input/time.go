package input

import (
	"errors"
	"math"
	"regexp"
	"strings"
	"time"
)

var (
	errDuration = errors.New("must be a duration like 90s, 10m, 24h or 7d")
	errTime     = errors.New("must be a time like 2026-01-31T08:00:00Z, or a date like 2026-01-31")
	// ErrNoZone means that a time of day has no time zone. It is ambiguous: UTC, the user's zone or the database's.
	ErrNoZone = errors.New("must name its time zone: add Z for UTC, or an offset like +01:00")
)

var leadingDays = regexp.MustCompile(`^([-+]?)([0-9.]+)d([0-9.].*)?$`)

// Duration is [time.ParseDuration] with days of 24 hours: 7d, 1.5d, 1d12h.
func Duration(text string) (time.Duration, error) {
	text = stripQuotes(text)
	sign, days, rest := "", "0", text
	if found := leadingDays.FindStringSubmatch(text); found != nil {
		sign = found[1]
		days = found[2]
		rest = "0s" + found[3]
	}
	hours, daysErr := time.ParseDuration(days + "h")
	d, err := time.ParseDuration(rest)
	if daysErr != nil || err != nil || hours > (math.MaxInt64-max(d, 0))/24 {
		return 0, errDuration
	}
	d += 24 * hours
	if sign == "-" {
		d = -d
	}
	return d, nil
}

var dateAndTime = regexp.MustCompile(`^(\d{4}-\d\d-\d\d)[T ](\d\d:\d\d)(:\d\d(?:[.,]\d+)?)? ?(Z|UTC|GMT|[-+]\d\d(?::?\d\d)?)?$`)

// Time parses RFC 3339, psql's format (2026-01-31 08:00:00.123456+00), or a date, which means midnight UTC.
func Time(text string) (time.Time, error) {
	text = strings.ToUpper(stripQuotes(text))
	for _, layout := range []string{time.RFC3339, time.DateOnly} {
		if at, err := time.Parse(layout, text); err == nil {
			return at, nil
		}
	}
	found := dateAndTime.FindStringSubmatch(text)
	if found == nil {
		return time.Time{}, errTime
	}
	date, clock, seconds, zone := found[1], found[2], found[3], strings.ReplaceAll(found[4], ":", "")
	if seconds == "" {
		seconds = ":00"
	}
	switch {
	case zone == "":
		return time.Time{}, ErrNoZone
	case zone == "UTC", zone == "GMT":
		zone = "Z"
	case len(zone) == len("+01"):
		zone += "00"
	}
	at, err := time.Parse("2006-01-02 15:04:05Z0700", date+" "+clock+seconds+zone)
	if err != nil {
		return time.Time{}, errTime
	}
	return at, nil
}
