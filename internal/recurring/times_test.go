package recurring

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"
)

func parse(t *testing.T, timing Timing) Times {
	t.Helper()
	times, err := timing.Parse()
	if err != nil {
		t.Fatal(err)
	}
	return times
}

func between(times Times, from, to time.Time) (list []time.Time) {
	for at := times.Next(from); at.Before(to); at = times.Next(at) {
		list = append(list, at)
	}
	return list
}

func TestSummerTimeNeitherDropsNorDoubles(t *testing.T) {
	// They change at 02:00, at midnight, by half an hour, and by two hours.
	for _, name := range []string{"Europe/Berlin", "America/Santiago", "America/Havana", "Australia/Lord_Howe", "Antarctica/Troll"} {
		zone, err := time.LoadLocation(name)
		if err != nil {
			t.Fatal(err)
		}
		from, to := time.Date(2025, 1, 1, 12, 1, 0, 0, zone), time.Date(2026, 1, 1, 12, 1, 0, 0, zone)
		for cron, want := range map[string]int{
			"30 2 * * *": 365, "0 0 * * *": 365, "30 23 * * *": 365, "0,30 0-3 * * *": 8 * 365, "15 1,2,3 * * *": 3 * 365, "*/15 * * * *": 96 * 365,
		} {
			times := parse(t, Timing{Cron: cron, Zone: name})
			all := between(times, from, to)
			if len(all) != want {
				t.Errorf("%s in %s: %d times in a year, want %d", cron, name, len(all), want)
			}
			r := rand.New(rand.NewPCG(1, 2))
			_, change := from.ZoneBounds()
			for range 2 { // any moment around a change leads to the same times
				for range 50 {
					after := change.Add(time.Duration(r.Int64N(int64(6*time.Hour))) - 3*time.Hour)
					if next := all[slices.IndexFunc(all, after.Before)]; !times.Next(after).Equal(next) {
						t.Fatalf("%s in %s: after %s comes %s, want %s", cron, name, after, times.Next(after), next)
					}
				}
				_, change = change.ZoneBounds()
			}
		}
	}
}

func TestSkippedTimeComesAtTheChangeAndARepeatedOneFirst(t *testing.T) {
	times := parse(t, Timing{Cron: "30 2 * * *", Zone: "Europe/Berlin"})
	for day, want := range map[string]string{"2025-03-30": "01:00:00", "2025-10-26": "00:30:00", "2025-10-27": "01:30:00"} {
		midnight, _ := time.Parse(time.DateOnly, day)
		if got := times.Next(midnight).Format(time.DateTime); got != day+" "+want {
			t.Errorf("got %s, want %s UTC", got, want)
		}
	}
}

func TestWrongTimingNamesItsField(t *testing.T) {
	for timing, field := range map[Timing]string{
		{}: "cron", {Cron: "@daily", Every: time.Hour}: "cron", {Cron: "61 * * * *"}: "cron", {Cron: "* * * * * *"}: "cron", {Cron: "0 0 30 2 *"}: "cron",
		{Cron: "@every 1h"}: "cron", {Cron: "TZ=UTC"}: "cron", {Cron: " "}: "cron", {Cron: "@daily", Zone: "Berlin"}: "zone", {Cron: "@daily", Zone: "Local"}: "zone",
		{Every: time.Millisecond}: "every", {Every: -time.Hour}: "every", {Every: time.Hour, Zone: "UTC"}: "zone",
	} {
		if _, err := timing.Parse(); err == nil || !strings.HasPrefix(err.Error(), "mesh: "+field) {
			t.Errorf("%#v: %v, want an error for %s", timing, err, field)
		}
	}
}

func TestPlanAfterAnOutage(t *testing.T) {
	first := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	for _, timing := range []Timing{{Every: 10 * time.Minute}, {Cron: "*/10 * * * *"}} {
		for _, c := range []struct {
			late         time.Duration
			missed, want string
		}{
			{-time.Second, MissedOne, "0 dropped, next 00:00"},
			{time.Minute, MissedNone, "00:00+0 0 dropped, next 00:10"},
			{5 * time.Minute, MissedOne, "00:00+0 0 dropped, next 00:10"},
			{5 * time.Minute, MissedNone, "1 dropped, next 00:10"},
			{25 * time.Minute, MissedOne, "00:20+2 2 dropped, next 00:30"},
			{25 * time.Minute, MissedAll, "00:00+0 00:10+0 00:20+0 0 dropped, next 00:30"},
			{25 * time.Minute, MissedNone, "3 dropped, next 00:30"},
			{20 * time.Minute, MissedNone, "00:20+0 2 dropped, next 00:30"},
		} {
			due, dropped, next := parse(t, timing).Plan(first, first.Add(c.late), c.missed)
			got := ""
			for _, o := range due {
				got += fmt.Sprintf("%s+%d ", o.At.Format("15:04"), o.Missed)
			}
			got += fmt.Sprintf("%d dropped, next %s", dropped, next.Format("15:04"))
			if got != c.want {
				t.Errorf("%s, %s late, missed %s: %s, want %s", timing, c.late, c.missed, got, c.want)
			}
		}
	}
}

// The planned times stand for those of other rules than this machine's.
func TestNewZoneRulesDoubleNoTime(t *testing.T) {
	times, err := Timing{Cron: "0 9 1 * *", Zone: "Asia/Tokyo"}.Parse()
	if err != nil {
		t.Fatal(err)
	}
	right := time.Date(2027, 3, 1, 0, 0, 0, 0, time.UTC)
	for _, tt := range []struct{ planned, want time.Time }{
		{right, right},
		{right.Add(-time.Hour), right},
		{right.Add(time.Hour), right.Add(time.Hour)},
	} {
		times, first := times.Continue(nil, time.Time{}, &tt.planned)
		due, _, next := times.Plan(first, right.Add(2*time.Hour), MissedAll)
		if len(due) != 1 || !due[0].At.Equal(tt.want) || next.Month() != time.April {
			t.Errorf("planned for %s: %v, and then %s", tt.planned, due, next)
		}
	}
}
