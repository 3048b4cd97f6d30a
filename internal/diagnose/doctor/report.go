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

	"github.com/jackc/pgerrcode"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/nats-io/nats.go"

	"jetmesh/internal/obs/advice"
	"jetmesh/internal/text/setting"
	"jetmesh/mesh"
)

// The levels of a finding. They appear in the JSON output, so renaming one breaks scripts.
const (
	OK      = "ok"
	Warning = "warning" // working, but needs attention
	Error   = "error"   // something is broken, or soon will be
)

// A Finding is one line of a report. Names of checks and facts are stable.
type Finding struct {
	Check   string         `json:"check"`             // such as "postgres.connection"
	Subject string         `json:"subject,omitempty"` // the stream, subscription or other item that the finding is about
	Level   string         `json:"level"`
	Found   string         `json:"found"`
	Advice  string         `json:"advice,omitempty"` // the suggested remedy
	Facts   map[string]any `json:"facts,omitempty"`  // the underlying values, for scripts

	Runbook string `json:"runbook,omitempty"` // link to the manual; empty if Level is OK

	code       advice.Code // set if the finding is about a possible mistake
	outage     bool        // work has stopped, although the level may be only a warning
	unchecked  bool        // the check could not be carried out
	unanswered bool        // because its time ran out
	unserved   bool        // no process has the role webhook

	harm  harm   // beyond that of its check; see causes
	cause string // the check that may explain this finding; the advice then refers to it

	found, advice outboxText // replace Found and Advice
}

// An outboxText has a command that looks into one outbox. Only a late check finds out whether that command needs a flag
// to reach the outbox through any admin server. flag is "", or begins with a space.
type outboxText func(flag string) string

// finish words the parts of findings that depend on other checks.
func finish(findings []Finding, outboxFlag string) {
	for i, f := range findings {
		if f.found != nil {
			findings[i].Found = f.found(outboxFlag)
		}
		switch {
		case f.cause != "":
			findings[i].Advice = "see " + f.cause + " first: this may be its consequence"
		case f.advice != nil:
			findings[i].Advice = f.advice(outboxFlag)
		}
	}
}

// A Report holds the findings, in the order of the checks. Errors that may explain others come first.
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

// Write prints the report as a human-readable table.
func (r Report) Write(w io.Writer) error {
	t := tabwriter.NewWriter(w, 0, 8, 2, ' ', 0)
	fmt.Fprintln(t, "LEVEL\tCHECK\tFOUND")
	for _, f := range r.Findings {
		name := f.Check
		if f.Subject != "" {
			name += " " + f.Subject
		}
		fmt.Fprintf(t, "%s\t%s\t%s\n", f.Level, oneLine(name), oneLine(f.Found))
		for _, remedy := range f.Remedies() {
			fmt.Fprintf(t, "\t\t-> %s\n", remedy)
		}
	}
	return t.Flush()
}

// Remedies returns a line each for the advice, for the way to turn a warning off, and for the link to the manual.
func (f Finding) Remedies() (lines []string) {
	if f.Advice != "" {
		lines = append(lines, oneLine(f.Advice))
	}
	if code := f.Facts[codeFact]; code != nil { // the report may have come as JSON
		lines = append(lines, fmt.Sprintf("if this is intended, add %s to %s", code, advice.Variable))
	}
	if f.Runbook != "" {
		lines = append(lines, f.Runbook)
	}
	return lines
}

func oneLine(s string) string { return strings.Join(strings.Fields(s), " ") }

// joinFirstFew joins the first three items and counts the rest. A finding's facts hold the full list.
func joinFirstFew(all []string, between string) string {
	const maxShown = 3
	if len(all) <= maxShown+1 {
		return strings.Join(all, between)
	}
	return fmt.Sprintf("%s%sand %d more", strings.Join(all[:maxShown], between), between, len(all)-maxShown)
}

// summarizeError returns a short text for a possibly joined error, without duplicate lines.
func summarizeError(err error) string {
	var all []string
	for _, part := range flattenErrors(err) {
		for line := range strings.Lines(part.Error()) {
			line = strings.TrimSpace(line)
			if !slices.Contains(all, line) {
				all = append(all, line)
			}
		}
	}
	return joinFirstFew(all, "; ")
}

func ok(format string, args ...any) Finding {
	return Finding{Level: OK, Found: fmt.Sprintf(format, args...)}
}

func (f Finding) level(l, remedy string, args ...any) Finding {
	f.Level = l
	f.Advice = fmt.Sprintf(remedy, args...)
	return f
}

// warn is level for a warning whose remedy is an [outboxText].
func (f Finding) warn(remedy outboxText) Finding {
	f.Level = Warning
	f.advice = remedy
	return f
}

const codeFact = "adviceCode"

// advises gives a warning about a possible mistake the code by which a user turns it off.
func (f Finding) advises(code advice.Code) Finding {
	f.code = code
	return f.fact(codeFact, string(code))
}

// excuse takes back a warning or an error that a later check has explained.
func (f *Finding) excuse() {
	f.Level = OK
	f.Advice = ""
	f.advice = nil
}

// stopsWork marks a finding for the overview; see [Outages].
func (f Finding) stopsWork() Finding {
	f.outage = true
	return f
}

// fact returns a copy of the finding with one more fact.
func (f Finding) fact(name string, value any) Finding {
	facts := map[string]any{name: value}
	for k, v := range f.Facts {
		facts[k] = v
	}
	f.Facts = facts
	return f
}

// errorFinding returns the finding for a check that could not be carried out.
func errorFinding(name string, err error) Finding {
	f := Finding{Check: name, Level: Error, Found: summarizeError(err), Advice: "see the earlier findings about this server, and the server's log"}
	var pg *pgconn.PgError
	switch {
	case overloadAdvice(err) != "":
		f.Advice = overloadAdvice(err)
	case errors.As(err, &pg) && pg.Code == pgerrcode.InsufficientPrivilege:
		f.Found = "could not be checked: " + pg.Message
		f.Advice = "grant " + databaseUser() + " usage on the outbox's schema, select on its tables, and pg_monitor"
		if strings.Contains(pg.Message, " pg_") {
			f.Advice = "grant " + databaseUser() + " the right to that function or view of Postgres"
		}
	case errors.As(err, &pg) && pg.Code == pgerrcode.QueryCanceled:
		f.Found = "could not be checked within the time limit: Postgres is busy"
		f.Advice = "try again" + setting.Name("", ", with a longer --timeout")
	case errors.Is(err, context.DeadlineExceeded):
		f.Found = "no answer within the time limit: " + summarizeError(err)
		f.Advice = "look at the server's load and log, or try again" + setting.Name("", " with a longer --timeout")
	case errors.As(err, new(*mesh.PermissionError)), errors.Is(err, nats.ErrPermissionViolation):
		f.Level = Warning
		f.Advice = "this NATS user lacks the permission: run doctor as the admin user"
	}
	return f
}

// formatAge formats a duration for people to read.
func formatAge(d time.Duration) string {
	d = max(d, 0)
	switch {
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

func formatBytes(bytes int64) string {
	const unit = 1024
	if bytes < unit {
		return fmt.Sprintf("%d B", bytes)
	}
	value, units := float64(bytes)/unit, "KMGTP"
	for value >= unit && len(units) > 1 {
		value = value / unit
		units = units[1:]
	}
	return fmt.Sprintf("%.1f %ciB", value, units[0])
}

func seconds(d time.Duration) float64 { return d.Round(time.Millisecond).Seconds() }

func databaseUser() string { return setting.Name("the database user", "the user of --database-url") }
