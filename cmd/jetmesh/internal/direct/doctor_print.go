package direct

import (
	"cmp"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"jetmesh/cmd/jetmesh/internal/operate"
	"jetmesh/internal/diagnose/doctor"
	"jetmesh/internal/text/quantity"
)

// printReport prints doctor's findings, and those that checkOthers returns for the other outboxes.
func printReport(w io.Writer, r doctor.Report, checkOthers func() *othersReport, all bool) error {
	if operate.Width(w) > 0 {
		return showReport(w, r.Findings, checkOthers(), all)
	}
	if err := r.Write(w); err != nil {
		return err
	}
	others := checkOthers()
	if others == nil {
		return nil
	}
	if _, err := fmt.Fprintf(w, "\n%s\n", operate.Printable(others.Text)); err != nil || len(others.Findings) == 0 {
		return err
	}
	return reportOf(others.Findings).Write(w)
}

// A reportScreen prints for a terminal, and keeps the first error.
type reportScreen struct {
	w   io.Writer
	err error
}

const findingIndent = len("warning  ")

func (s *reportScreen) line(tone operate.Tone, mark, text string, indent int) {
	s.err = cmp.Or(s.err, operate.PrintMarked(s.w, tone, mark, text, indent))
}

func (s *reportScreen) paragraph(text string) {
	s.line(operate.Plain, "", "", 0)
	s.line(operate.Plain, "", text, 0)
}

// showReport prints the verdict on all outboxes, as the console does, and then the problems. all adds the passed checks.
func showReport(w io.Writer, own []doctor.Finding, others *othersReport, all bool) error {
	s := reportScreen{w: w}
	own = doctor.FoldServices(own)
	var theirs []doctor.Finding
	if others != nil { // a stopped service may show in every outbox
		theirs = doctor.FoldServices(slices.Concat(own, reportOf(others.Findings).Findings))[len(own):]
	}
	tone, verdict := verdictOf(slices.Concat(own, theirs))
	s.line(tone, verdict, "", 0)
	s.problems(own)
	if others != nil && (len(theirs) > 0 || len(others.Findings) == 0) {
		s.paragraph(others.Text)
		s.problems(theirs)
	}
	passed := ofLevel(own, doctor.OK)
	for _, f := range passed {
		if f.Advice != "" {
			s.finding(operate.Plain, "note", f)
		}
	}
	count := quantity.Grouped(len(passed), "check")
	if !all {
		s.paragraph(count + " passed. --all lists them.")
		return s.err
	}
	s.paragraph(count + " passed:")
	t := operate.NewTable(w)
	for _, f := range passed {
		t.Row(f.Check, s.plain(strings.TrimPrefix(subjectOf(&f)+": "+f.Found, ": ")))
	}
	return cmp.Or(s.err, t.Flush())
}

func verdictOf(findings []doctor.Finding) (operate.Tone, string) {
	errors, warnings := len(ofLevel(findings, doctor.Error)), len(ofLevel(findings, doctor.Warning))
	switch {
	case errors > 0 && warnings > 0:
		return operate.Red, "Doctor found " + quantity.Grouped(errors, "error") + " and " + quantity.Grouped(warnings, "warning") + "."
	case errors > 0:
		return operate.Red, "Doctor found " + quantity.Grouped(errors, "error") + "."
	case warnings > 0:
		return operate.Amber, "Doctor found " + quantity.Grouped(warnings, "warning") + "."
	}
	return operate.Plain, "All checks passed."
}

func ofLevel(findings []doctor.Finding, level string) []doctor.Finding {
	return slices.DeleteFunc(slices.Clone(findings), func(f doctor.Finding) bool { return f.Level != level })
}

// problems prints the errors and then the warnings, each with its remedies.
func (s *reportScreen) problems(findings []doctor.Finding) {
	for _, f := range ofLevel(findings, doctor.Error) {
		s.finding(operate.Red, f.Level, f)
	}
	for _, f := range ofLevel(findings, doctor.Warning) {
		s.finding(operate.Amber, f.Level, f)
	}
}

func (s *reportScreen) finding(tone operate.Tone, mark string, f doctor.Finding) {
	margin := strings.Repeat(" ", findingIndent)
	s.line(operate.Plain, "", "", 0)
	s.line(tone, mark, margin[len(mark):]+strings.TrimSpace(f.Check+" "+subjectOf(&f)), findingIndent)
	s.line(operate.Plain, "", margin+s.plain(f.Found), findingIndent)
	for _, remedy := range f.Remedies() {
		s.line(operate.Plain, "", margin+"-> "+s.plain(remedy), findingIndent+len("-> "))
	}
}

// subjectOf returns "" for a webhook endpoint, whose finding begins with its name.
func subjectOf(f *doctor.Finding) string {
	if f.Facts[doctor.EndpointFact] != nil {
		return ""
	}
	return f.Subject
}

// natsCounts matches how the check subscription.lag splits a subscription's messages.
var natsCounts = regexp.MustCompile(`\b(\d+) pending, (\d+) unacked\b`)

func (s *reportScreen) plain(text string) string {
	text = natsCounts.ReplaceAllStringFunc(text, func(counts string) string {
		parts := natsCounts.FindStringSubmatch(counts)
		undelivered, _ := strconv.Atoi(parts[1])
		unacked, _ := strconv.Atoi(parts[2])
		return quantity.Grouped(undelivered+unacked, "event") + " in NATS"
	})
	return strings.Join(strings.Fields(text), " ")
}
