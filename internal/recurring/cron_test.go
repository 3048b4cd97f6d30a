package recurring

import (
	"math/rand/v2"
	"strings"
	"testing"
	"time"
)

func TestRespellChangesOnlySundayAsTheLastDay(t *testing.T) {
	for weekdays, want := range map[string]string{"7": "0", "5-7": "5,6,0", "FRI-sun": "5,6,0", "1-7/2": "1,3,5,0", "2-7/2": "2,4,6", "mon,7": "mon,0"} {
		if got := Respell("0 9 * * " + weekdays); got != "0 9 * * "+want {
			t.Errorf("%s is stored as %s", weekdays, got)
		}
	}
	r := rand.New(rand.NewPCG(1, 2))
	for range 3000 { // a changed text would be a new version of the schedule
		expression := " 0 9\t* * " + drawField(r, 0, 6, fields[weekday].words...).text
		if got := Respell(expression); got != expression {
			t.Fatalf("%q is stored as %q", expression, got)
		}
	}
}

func TestSyntaxBeyondCrontabIsRefused(t *testing.T) {
	for _, expression := range []string{"0 22-2 * * *", "0 0 * nov-feb *", "0 0 * * fri-mon", "0 0 * * +7", "0 0 * * 7-3", "0 0 L * *", "0 0 * * 5#2", "H * * * *", "@manual", "@reboot"} {
		if _, err := (Timing{Cron: expression}).Parse(); err == nil {
			t.Errorf("%s is accepted", expression)
		}
	}
}

func TestMisleadingExpressions(t *testing.T) {
	for expression, want := range map[string]string{
		"*/90 * * * *": "every 90 minutes", "*/45 * * * *": "every 45 minutes", "0 */36 * * *": "every 36 hours", "0 0 */14 * *": "every 14 days",
		"0 9 1-7 * */7": "also on", "0 9 8-14 * mon": "also on", "0 9 */2 * 1": "also on", "* 3 * * *": "every minute",
		"* */2 * * *": "every minute", "* 9,17 * * *": "every minute", "*/1 3 * * *": "every minute", "* * 1 * *": "every minute",
		"@daily": "", "* * * * *": "", "*/15 9-17 * * 1-5": "", "*/60 */24 * */3 *": "", "0 9 1,15 * 5": "", "0 9 1-7 * *": "", "0 9 * * */7": "", "* 9-17 * * *": "",
	} {
		if got := Misleads(expression); !strings.Contains(got, want) || want == "" && got != "" {
			t.Errorf("%s: %q, want %q", expression, got, want)
		}
	}
}

func TestFormerTimingsLastUntilTheirChange(t *testing.T) {
	at := func(minutes int) time.Time { return time.Date(2026, 1, 1, 0, minutes, 0, 0, time.UTC) }
	former := []Former{
		{Cron: "*/20 * * * *", Zone: "Europe/Berlin", Since: at(5), Until: at(45)},
		{Cron: "wrong", Until: at(55)},
		{EveryMillis: 1_800_000, Until: at(65)},
	}
	for _, c := range []struct {
		since time.Time
		next  *time.Time
		want  string
	}{
		{at(0), new(at(20)), "00:20Europe/Berlin 00:40Europe/Berlin 01:00 01:10 01:15 "},
		{at(65), nil, "00:20Europe/Berlin 00:40Europe/Berlin 01:00 01:10 01:15 "},
		{at(70), nil, "01:15 "},              // resumed
		{at(0), new(at(70)), "01:10 01:15 "}, // a relay has passed the changes
	} {
		times, first := parse(t, Timing{Every: 5 * time.Minute}).Continue(former, c.since, c.next)
		due, _, _ := times.Plan(first, at(77), MissedAll)
		got := ""
		for _, o := range due {
			got += o.At.Format("15:04") + times.FormerZone(o.At) + " "
		}
		if got != c.want {
			t.Errorf("got %s, want %s", got, c.want)
		}
		if one, _, _ := times.Plan(first, at(77), MissedOne); one[0].Missed != len(due)-1 {
			t.Errorf("one event stands for %d more of %s", one[0].Missed, got)
		}
	}
}
