package recurring

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	cron "github.com/netresearch/go-cron"
)

// parser has the options under which a stored expression means the same to the relays of every release.
var parser = cron.MustNewParser(cron.Minute | cron.Hour | cron.Dom | cron.Month | cron.Dow | cron.Descriptor |
	cron.DowOrDom | cron.LenientSteps | cron.DowStepToSaturday | cron.DSTSkip)

// The positions of an expression's fields.
const (
	minute = iota
	hour
	day
	month
	weekday
)

type field struct {
	name  string
	size  int      // how many values it has
	words []string // the names of its values, by value
}

var fields = [...]field{
	minute:  {"minute", 60, nil},
	hour:    {"hour", 24, nil},
	day:     {"day", 31, nil},
	month:   {"month", 12, strings.Fields("- jan feb mar apr may jun jul aug sep oct nov dec")},
	weekday: {"weekday", 7, strings.Fields("sun mon tue wed thu fri sat")},
}

// A span is an item of a field's list, such as 5, mon-fri or */2. A number that is absent or unreadable is -1.
type span struct {
	low, high, step int
	star            bool
}

func (f field) span(item string) span {
	bounds, step, _ := strings.Cut(item, "/")
	low, high, _ := strings.Cut(bounds, "-")
	return span{f.value(low), f.value(high), field{}.value(step), low == "*" || low == "?"}
}

func (f field) value(text string) int {
	if n, err := strconv.Atoi(text); err == nil {
		return n
	}
	return slices.Index(f.words, strings.ToLower(text))
}

// Respell returns an expression as it is stored: with Sunday only as the first day of the week. Any other text stays
// as it is, since a changed text is a new version of the schedule. The trigger recurring_respelled does the same.
func Respell(expression string) string {
	parts := strings.Fields(expression)
	if len(parts) == 1 && strings.HasPrefix(parts[0], "@") {
		return strings.ToLower(expression)
	}
	if len(parts) != len(fields) {
		return expression
	}
	items := strings.Split(parts[weekday], ",")
	for i, item := range items {
		items[i] = respellSunday(item)
	}
	days := strings.Join(items, ",")
	if days == parts[weekday] {
		return expression
	}
	parts[weekday] = days
	return strings.Join(parts, " ")
}

// respellSunday turns weekdays that end on Sunday, such as 7, 5-7 or fri-sun, into a list.
func respellSunday(item string) string {
	if !weekdaysSyntax.MatchString(item) {
		return item
	}
	s := fields[weekday].span(item)
	endsOnSunday := s.low == 7 && s.high < 0 || s.high == 7 || s.high == 0 && s.low > 0
	if !endsOnSunday {
		return item
	}
	var days []string
	for d := s.low; d <= 7; d += max(s.step, 1) {
		days = append(days, strconv.Itoa(d%7))
	}
	return strings.Join(days, ",")
}

var weekdaysSyntax = regexp.MustCompile(`^(?i)(0?[0-7]|sun|mon|tue|wed|thu|fri|sat)(-(0?[07]|sun))?(/[1-9][0-9]?)?$`)

// checkRanges refuses what the parser accepts, but crontab does not, such as the hours 22-2.
func checkRanges(expression string) error {
	parts := strings.Fields(expression)
	if len(parts) != len(fields) {
		return nil
	}
	for i, f := range fields {
		for item := range strings.SplitSeq(parts[i], ",") {
			s := f.span(item)
			switch {
			case s.star:
			case s.high >= 0 && s.low > s.high:
				return fmt.Errorf("the range %s runs backwards: split it in two", item)
			case i == weekday && max(s.low, s.high) > 6:
				return fmt.Errorf("write Sunday as 0 in %s", item)
			}
		}
	}
	return nil
}
