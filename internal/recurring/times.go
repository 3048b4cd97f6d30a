package recurring

import (
	"fmt"
	"strings"
	"time"
	_ "time/tzdata" // a relay may run on a machine without time zones

	cron "github.com/netresearch/go-cron"

	"jetmesh/mesh"
)

// A Timing says when an event recurs: by Cron in a Zone, or Every so often.
type Timing struct {
	Cron, Zone string
	Every      time.Duration
}

func (t Timing) String() string {
	if t.Cron == "" {
		return "every " + t.Every.String()
	}
	return strings.TrimSpace(t.Cron + " " + t.Zone)
}

// Times are the occurrences of a [Timing].
type Times struct {
	every time.Duration
	zone  *time.Location
	spec  *cron.SpecSchedule

	former []period // oldest first; see [Times.Continue]
}

const maxEvery = 10_000 * time.Hour

// Parse returns a [*mesh.FieldError] if the timing is wrong.
func (t Timing) Parse() (Times, error) {
	refuse := func(field, format string, args ...any) (Times, error) {
		return Times{}, &mesh.FieldError{Field: field, Reason: fmt.Sprintf(format, args...)}
	}
	switch {
	case (t.Cron == "") == (t.Every == 0):
		return refuse("cron", "or every must be set, but not both")
	case t.Cron == "" && t.Zone != "":
		return refuse("zone", "applies only to cron: leave it out")
	case t.Cron == "" && (t.Every < time.Second || t.Every > maxEvery):
		return refuse("every", "must be between 1s and 10000h, not %s", t.Every)
	case t.Cron == "":
		return Times{every: t.Every.Truncate(time.Millisecond)}, nil
	case strings.Contains(t.Cron, "TZ="):
		return refuse("cron", "%.80q names a time zone: give it as zone", t.Cron)
	}
	zone, err := time.LoadLocation(t.Zone)
	if err != nil || zone == time.Local { // the relay's machine may have another local time
		return refuse("zone", "%.80q is unknown: give a name like Europe/Berlin", t.Zone)
	}
	expression := strings.TrimSpace(Respell(t.Cron))
	parsed, err := parser.Parse(expression)
	if err == nil {
		err = checkRanges(expression)
	}
	if err != nil {
		return refuse("cron", `%.80q is wrong (%.200v): give minute, hour, day, month and weekday, such as "0 3 * * *"`, t.Cron, err)
	}
	spec, ok := parsed.(*cron.SpecSchedule)
	if !ok {
		return refuse("cron", "%.80q names no times: give an interval as every", t.Cron)
	}
	spec.Location = time.UTC
	if spec.Next(time.Date(2000, 1, 1, 0, 0, 0, 0, time.UTC)).IsZero() {
		return refuse("cron", "%.80q names a day that does not exist", t.Cron)
	}
	return Times{zone: zone, spec: spec}, nil
}

const (
	everyHour = 1<<24 - 1
	// maxClockChange is the most by which summer time moves a clock.
	maxClockChange = 2 * time.Hour
)

// next is [Times.Next] for the present timing.
//
// An interval counts from 1970, so that all processes agree. An expression for every hour follows real time. Any other
// follows the clock on the wall, and each of its times occurs once, also on a day that lacks it or has it twice.
func (t Times) next(after time.Time) (next time.Time) {
	if t.spec == nil {
		step := t.every.Milliseconds()
		return time.UnixMilli((after.UnixMilli()/step + 1) * step).UTC()
	}
	local := after.In(t.zone)
	if t.spec.Hour&everyHour == everyHour {
		real := *t.spec
		real.Location = t.zone
		return real.Next(local).UTC()
	}
	_, offset := local.Zone()
	wall := after.UTC().Add(time.Duration(offset) * time.Second)
	if changed, _ := local.ZoneBounds(); after.Sub(changed) < time.Second {
		wall = wall.Add(-maxClockChange - time.Minute) // the times that were skipped just now may still be due
	}
	for wall = t.spec.Next(wall); !wall.IsZero(); wall = t.spec.Next(wall) {
		at, exists := t.instant(wall)
		if at.After(after) && (next.IsZero() || at.Before(next)) {
			next = at
		}
		if at.After(after) && exists {
			break
		}
	}
	return next
}

// byPresentRules returns a planned time, or the later one to which new rules of the zone have moved it. Otherwise both
// would get an event.
func (t Times) byPresentRules(planned time.Time) time.Time {
	if t.spec == nil || t.zone == time.UTC {
		return planned
	}
	nearby := t.next(planned.Add(-maxClockChange))
	if nearby.After(planned) && nearby.Sub(planned) <= maxClockChange {
		return nearby
	}
	return planned
}

// instant returns when the zone's clocks first show a time, which is given as UTC. If they skip it, it is the moment of
// the change, plus a few milliseconds that keep such times apart.
func (t Times) instant(wall time.Time) (at time.Time, exists bool) {
	offsetAt := func(at time.Time) time.Duration {
		_, seconds := at.In(t.zone).Zone()
		return time.Duration(seconds) * time.Second
	}
	before, after := offsetAt(wall.Add(-24*time.Hour)), offsetAt(wall.Add(24*time.Hour))
	for _, offset := range []time.Duration{before, after} {
		at = wall.Add(-offset)
		if offsetAt(at) == offset {
			return at, true
		}
	}
	at = wall.Add(-before)
	changed, _ := at.In(t.zone).ZoneBounds()
	return changed.Add((1 + at.Sub(changed)/time.Minute) * time.Millisecond).UTC(), false
}
