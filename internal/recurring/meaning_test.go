package recurring

import (
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"testing"
	"time"
)

// A drawnField is a field as it may be stored, and what it means.
type drawnField struct {
	text string
	has  [60]bool
	any  bool // it has a star without a step, so the other of day and weekday decides alone
}

func drawField(r *rand.Rand, least, most int, words ...string) (f drawnField) {
	spell := func(n int) string {
		switch form := r.IntN(6); {
		case form == 0 && words != nil:
			return words[n-least]
		case form == 1 && words != nil:
			return strings.ToUpper(words[n-least])
		case form == 2:
			return fmt.Sprintf("%02d", n)
		}
		return strconv.Itoa(n)
	}
	var items []string
	for range 1 + r.IntN(3)*r.IntN(2) {
		low := least + r.IntN(most-least+1)
		high, step, item := low, 1, spell(low)
		form := r.IntN(4)
		switch form {
		case 0, 1:
			low, high = least, most
			item = string("**?"[r.IntN(3)])
		case 2:
			high += r.IntN(most - low + 1)
			item += "-" + spell(high)
		}
		if r.IntN(3) == 0 {
			step = 1 + r.IntN([]int{3, most + 1, 100}[r.IntN(3)])
			item += "/" + strconv.Itoa(step)
			if form == 3 {
				high = most
			}
		}
		for n := low; n <= high; n += step {
			f.has[n] = true
		}
		f.any = f.any || form < 2 && step == 1
		items = append(items, item)
	}
	f.text = strings.Join(items, ",")
	return f
}

func TestStoredExpressionsKeepTheirMeaning(t *testing.T) {
	r := rand.New(rand.NewPCG(4, 5))
	for range 3000 {
		minutes, hours, days := drawField(r, 0, 59), drawField(r, 0, 23), drawField(r, 1, 31)
		months := drawField(r, 1, 12, strings.Fields("jan feb mar apr may jun jul aug sep oct nov dec")...)
		weekdays := drawField(r, 0, 6, strings.Fields("sun mon tue wed thu fri sat")...)
		expression := strings.Join([]string{minutes.text, hours.text, days.text, months.text, weekdays.text}, []string{" ", "\t", "  "}[r.IntN(3)])
		next := func(after time.Time) time.Time {
			for at := after.Truncate(time.Minute).Add(time.Minute); at.Year() <= after.Year()+5; {
				onDay, onWeekday := days.has[at.Day()], weekdays.has[at.Weekday()]
				either := !days.any && !weekdays.any
				switch {
				case !months.has[at.Month()], !onDay && !onWeekday, !either && onDay != onWeekday:
					at = at.Truncate(24 * time.Hour).Add(24 * time.Hour)
				case hours.has[at.Hour()] && minutes.has[at.Minute()]:
					return at
				default:
					at = at.Add(time.Minute)
				}
			}
			return time.Time{}
		}
		times, err := Timing{Cron: expression}.Parse()
		if never := next(time.Date(2000, 1, 1, 0, 0, 0, 0, time.UTC)).IsZero(); never != (err != nil) {
			t.Fatalf("%q: %v", expression, err)
		}
		for i := 0; i < 5 && err == nil; i++ {
			after := time.Unix(1_750_000_000+r.Int64N(200_000_000), 0).UTC()
			if got, want := times.Next(after), next(after); !got.Equal(want) {
				t.Fatalf("%q: after %s comes %s, want %s", expression, after, got, want)
			}
		}
	}
}

func TestHourlyExpressionFollowsRealTimeOnEveryWeekday(t *testing.T) {
	for _, name := range []string{"Africa/Cairo", "America/Santiago", "America/Havana", "Europe/Berlin", "Australia/Lord_Howe", "America/Nuuk"} {
		zone, err := time.LoadLocation(name)
		if err != nil {
			t.Fatal(err)
		}
		for weekday := range time.Weekday(7) {
			times := parse(t, Timing{Cron: fmt.Sprintf("0 * * * %d", weekday), Zone: name})
			last := time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC)
			for at := last.Add(30 * time.Minute); at.Year() == 2027; at = at.Add(30 * time.Minute) {
				if local := at.In(zone); local.Weekday() != weekday || local.Minute() != 0 {
					continue
				}
				if got := times.Next(last); !got.Equal(at) {
					t.Errorf("%s, %s: after %s comes %s, want %s", name, weekday, last, got, at)
				}
				last = at
			}
		}
	}
}
