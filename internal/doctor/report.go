package doctor

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/nats-io/nats.go"

	"jetmesh/mesh"
)

// Levels of a finding. They stand in JSON: renaming one breaks scripts.
const (
	OK      = "ok"
	Warning = "warning" // working, but needs attention
	Error   = "error"   // something does not work, or soon will not
)

// A Finding is one line of a report. Names of checks and facts are stable.
type Finding struct {
	Check   string         `json:"check"`             // "postgres.connection"
	Subject string         `json:"subject,omitempty"` // which one, where there are several: a stream, a subscription
	Level   string         `json:"level"`
	Found   string         `json:"found"`
	Advice  string         `json:"advice,omitempty"` // what to do
	Facts   map[string]any `json:"facts,omitempty"`  // the numbers behind it

	Runbook string `json:"runbook,omitempty"` // the section of the manual, unless the level is ok
}

// A Report holds the findings, in the order of the checks.
type Report struct {
	Findings []Finding `json:"findings"`
	Errors   int       `json:"errors"`
	Warnings int       `json:"warnings"`
}

func newReport(findings []Finding) Report {
	r := Report{Findings: findings}
	for i, f := range findings {
		if f.Level != OK {
			findings[i].Runbook = runbook(f.Check)
		}
		switch f.Level {
		case Error:
			r.Errors++
		case Warning:
			r.Warnings++
		}
	}
	return r
}

// Write prints the report for people.
func (r Report) Write(w io.Writer) error {
	t := tabwriter.NewWriter(w, 0, 8, 2, ' ', 0)
	fmt.Fprintln(t, "LEVEL\tCHECK\tFOUND")
	for _, f := range r.Findings {
		name := f.Check
		if f.Subject != "" {
			name += " " + f.Subject
		}
		fmt.Fprintf(t, "%s\t%s\t%s\n", f.Level, oneLine(name), oneLine(f.Found))
		if f.Advice != "" {
			fmt.Fprintf(t, "\t\t-> %s\n", oneLine(f.Advice))
		}
		if f.Runbook != "" {
			fmt.Fprintf(t, "\t\t-> %s\n", f.Runbook)
		}
	}
	return t.Flush()
}

func oneLine(s string) string { return strings.Join(strings.Fields(s), " ") }

// firstOf names the first of many, and counts the others. The facts of a finding hold them all.
func firstOf(all []string, between string) string {
	const most = 3
	if len(all) <= most+1 {
		return strings.Join(all, between)
	}
	return fmt.Sprintf("%s%sand %d more", strings.Join(all[:most], between), between, len(all)-most)
}

// inShort is the text of an error of which many may be joined, and some say the same.
func inShort(err error) string {
	var all []string
	for _, part := range parts(err) {
		for line := range strings.Lines(part.Error()) {
			if line = strings.TrimSpace(line); !slices.Contains(all, line) {
				all = append(all, line)
			}
		}
	}
	return firstOf(all, "; ")
}

func ok(format string, args ...any) Finding {
	return Finding{Level: OK, Found: fmt.Sprintf(format, args...)}
}

func (f Finding) level(l, advice string, args ...any) Finding {
	f.Level, f.Advice = l, fmt.Sprintf(advice, args...)
	return f
}

// fact adds a number or a name to a finding.
func (f Finding) fact(name string, value any) Finding {
	facts := map[string]any{name: value}
	for k, v := range f.Facts {
		facts[k] = v
	}
	f.Facts = facts
	return f
}

// failed makes a finding of a check that could not be carried out.
func failed(name string, err error) Finding {
	f := Finding{Check: name, Level: Error, Found: inShort(err), Advice: "see the earlier findings about this server, and the server's log"}
	var pg *pgconn.PgError
	switch {
	case overloadAdvice(err) != "":
		f.Advice = overloadAdvice(err)
	case errors.As(err, &pg) && pg.Code == "42501": // insufficient_privilege
		f.Found = "could not be checked: " + pg.Message
		f.Advice = "grant the user of --database-url usage on the outbox's schema, select on its tables, and pg_monitor"
	case errors.As(err, &pg) && pg.Code == "57014": // query_canceled
		f.Found, f.Advice = "could not be checked within the time limit: Postgres is busy", "try again, with a longer --timeout"
	case errors.Is(err, context.DeadlineExceeded):
		f.Found, f.Advice = "no answer within the time limit: "+inShort(err), "look at the server's load and log, or try again with a longer --timeout"
	case errors.As(err, new(*mesh.PermissionError)), errors.Is(err, nats.ErrPermissionViolation):
		f.Level, f.Advice = Warning, "this NATS user lacks the permission: run doctor as the admin user"
	}
	return f
}

// age is a duration as people read it.
func age(d time.Duration) string {
	switch d = max(d, 0); {
	case d < time.Minute:
		return d.Round(100 * time.Millisecond).String()
	case d < 48*time.Hour:
		text := d.Round(time.Second).String()
		if strings.HasSuffix(text, "m0s") {
			text = strings.TrimSuffix(text, "0s")
		}
		if strings.HasSuffix(text, "h0m") {
			text = strings.TrimSuffix(text, "0m")
		}
		return text
	default:
		return fmt.Sprintf("%d days", int(d.Hours()/24))
	}
}

func size(bytes int64) string {
	const unit = 1024
	if bytes < unit {
		return fmt.Sprintf("%d B", bytes)
	}
	value, units := float64(bytes)/unit, "KMGTP"
	for value >= unit && len(units) > 1 {
		value, units = value/unit, units[1:]
	}
	return fmt.Sprintf("%.1f %ciB", value, units[0])
}

func seconds(d time.Duration) float64 { return d.Round(time.Millisecond).Seconds() }
