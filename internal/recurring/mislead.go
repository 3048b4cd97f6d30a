package recurring

import (
	"context"
	"fmt"
	"strings"

	"github.com/jackc/pgx/v5"
	"github.com/rs/zerolog"

	"jetmesh/internal/obs/advice"
)

// Misleads says how a valid expression differs from what it seems to say, and what to write instead. It returns "" for
// most. Such expressions are not refused, because stored schedules have them.
func Misleads(expression string) string {
	parts := strings.Fields(Respell(expression))
	if len(parts) != len(fields) {
		return ""
	}
	for i, f := range fields {
		for item := range strings.SplitSeq(parts[i], ",") {
			s := f.span(item)
			if s.step > f.size || s.star && i != weekday && isUneven(s.step, f.size) {
				return fmt.Sprintf("%s does not mean every %d %ss, because the count starts again after the last %[3]s: list the values, or use an interval", item, s.step, f.name)
			}
		}
	}
	if runsOnceByIntent(parts) && (parts[minute] == "*" || parts[minute] == "*/1") {
		return "it runs in every minute of its hours: give one minute, or write 0-59"
	}
	if seemsToMeanBoth(parts[day], parts[weekday]) {
		return "it runs on each of its days and also on each of its weekdays: keep one of the two, and let the handler check the other"
	}
	return ""
}

// runsOnceByIntent reports whether an expression picks single hours or days, and not a range such as working hours.
func runsOnceByIntent(parts []string) bool {
	picked := parts[hour]
	if picked == "*" {
		picked = parts[day]
	}
	return picked != "*" && picked != "?" && picked != "*/1" && !strings.Contains(picked, "-")
}

// isUneven reports whether the last step through a field is at most half as long as the others.
func isUneven(step, size int) bool {
	return step > 2 && size%step > 0 && 2*(size%step) <= step
}

// seemsToMeanBoth recognises a stepped star, with which crontab requires both fields, and a week of the month.
func seemsToMeanBoth(days, weekdays string) bool {
	d, w := fields[day].span(days), fields[weekday].span(weekdays)
	if d.star && d.step <= 1 || w.star && w.step <= 1 {
		return false
	}
	return d.star || w.star || d.high-d.low == 6
}

// WarnIfMisleading logs an expression that [Misleads].
func WarnIfMisleading(log *zerolog.Logger, name, expression string) {
	if why := Misleads(expression); why != "" {
		advice.CronExpression.Warn(log).Str("name", name).Str("cron", expression).Str("problem", why).Msg("a recurring event's expression does not mean what it seems to")
	}
}

// A Misleading is a schedule whose expression [Misleads].
type Misleading struct{ Name, Cron, Why string }

// FindMisleading returns such schedules by name. It returns none if the user may not read the table.
func FindMisleading(ctx context.Context, tx pgx.Tx, schema Schema) (found []Misleading, err error) {
	var readable bool
	err = tx.QueryRow(ctx, schema.SQL(`select has_table_privilege(to_regclass('{{schema}}.recurring'), 'select') is true`)).Scan(&readable)
	if err != nil || !readable {
		return nil, err
	}
	var m Misleading
	rows, _ := tx.Query(ctx, schema.SQL(`select name, cron from {{schema}}.recurring where cron <> '' and problem is null order by name`)) // ForEachRow returns the error
	_, err = pgx.ForEachRow(rows, []any{&m.Name, &m.Cron}, func() error {
		m.Why = Misleads(m.Cron)
		if m.Why != "" {
			found = append(found, m)
		}
		return nil
	})
	return found, err
}
