package direct

import (
	"context"
	"errors"
	"io"
	"slices"
	"strings"
	"time"

	"jetmesh/admin/client"
	"jetmesh/cmd/jetmesh/internal/operate"
	"jetmesh/cmd/jetmesh/internal/remote"
	"jetmesh/cmd/jetmesh/internal/settings"
	"jetmesh/internal/diagnose/doctor"
	"jetmesh/internal/retry"
	"jetmesh/internal/text/quantity"
)

const (
	maxReportPolls     = 8
	reportPollInterval = 500 * time.Millisecond
	outboxListTimeout  = 2 * time.Second
)

// remoteReport asks the admin server for the report of one outbox or of all, and waits for checks that still run.
func remoteReport(ctx context.Context, api *client.Client, outbox string) (operate.Answer[client.DoctorReport], error) {
	for polls := 1; ; polls++ {
		report, err := operate.Call(client.WithOutbox(ctx, outbox), api.GetDoctorReport)
		if err != nil || !report.Value.Running || polls == maxReportPolls || retry.Sleep(ctx, reportPollInterval) != nil {
			return report, err
		}
	}
}

// doctorInOutbox prints the report that an admin server makes for the value of --outbox.
func doctorInOutbox(ctx context.Context, w io.Writer, s *settings.Settings, strict, all bool) error {
	api, err := remote.NewClient(s, nil)
	if err != nil {
		return err
	}
	defer api.Close()
	answer, err := remoteReport(ctx, api, s.Admin.Outbox)
	if err != nil {
		return err
	}
	r := answer.Value
	if r.AsOf.IsZero() {
		return operate.Unreachable("the admin server's checks are still running: try again")
	}
	report := doctor.Report{Findings: reportOf(r.Findings).Findings, Errors: r.Errors, Warnings: r.Warnings}
	if s.Admin.Output == "json" {
		err = operate.PrintJSON(w, answer.Body)
	} else {
		err = printReport(w, report, func() *othersReport { return nil }, all)
	}
	return errors.Join(err, findingsError(withPrintedCounts(w, s, report), strict))
}

// reportOf converts an admin server's findings. Each names its outbox in its subject.
func reportOf(findings []client.DoctorFinding) (r doctor.Report) {
	for _, f := range findings {
		r.Findings = append(r.Findings, doctor.Finding{Check: f.Check, Subject: strings.TrimSpace(f.Outbox + " " + f.Subject),
			Level: string(f.Level), Found: f.Found, Advice: f.Advice, Facts: f.Facts, Runbook: f.Runbook})
	}
	return r
}

// An othersReport follows the report of one database with the warnings and errors of the mesh's other outboxes. They
// never change the exit code.
type othersReport struct {
	Text     string                 `json:"text"`
	Findings []client.DoctorFinding `json:"findings,omitempty"`
}

// checkOtherOutboxes returns nil if the mesh has no other outbox.
func checkOtherOutboxes(ctx context.Context, s *settings.Settings, own doctor.Report) *othersReport {
	var source string
	var running, silent int
	if i := slices.IndexFunc(own.Findings, func(f doctor.Finding) bool { return f.Check == "outboxes" }); i >= 0 {
		facts := own.Findings[i].Facts
		source, _ = facts["source"].(string)
		running, _ = facts["others"].(int)
		silent, _ = facts["silent"].(int)
		if running+silent == 0 {
			return nil
		}
	}
	why := "give --admin-url and a token to check them"
	if s.Origins[settings.AdminURLFlag] != "" || s.Admin.Token != "" || s.Admin.TokenFile != "" {
		findings, others, err := otherFindings(ctx, s, source)
		counted := quantity.GroupedPhrase(others, "other outbox", "other outboxes")
		if source == "" { // unknown, so this outbox may be among them
			counted = quantity.GroupedPhrase(others, "outbox", "outboxes") + " of the mesh"
		}
		switch {
		case err != nil:
			why = operate.AsProblem(err, false).Detail
		case others == 0:
			return nil
		case len(findings) == 0:
			return &othersReport{Text: "The admin servers of " + counted + " report no warnings or errors."}
		default:
			return &othersReport{"Warnings and errors of " + counted + ", which the exit code does not cover:", findings}
		}
	}
	if running+silent == 0 {
		return nil
	}
	text := quantity.GroupedPhrase(running+silent, "other outbox was", "other outboxes were") + " not checked: " + why + "."
	if silent > 0 {
		text += " " + quantity.GroupedPhrase(silent, "has", "have") + " no running relay."
	}
	return &othersReport{Text: text}
}

// otherFindings returns the warnings and errors of all outboxes but one, and the number of these outboxes.
func otherFindings(ctx context.Context, s *settings.Settings, source string) (findings []client.DoctorFinding, others int, err error) {
	api, err := remote.NewClient(s, nil)
	if err != nil {
		return nil, 0, err
	}
	defer api.Close()
	listCtx, cancel := context.WithTimeout(ctx, outboxListTimeout)
	defer cancel()
	list, err := operate.Call(listCtx, api.ListOutboxes)
	if err != nil {
		return nil, 0, err
	}
	names := map[string]bool{}
	for _, o := range list.Value.Items {
		if o.Source != source || source == "" {
			names[o.Name] = true
		}
	}
	if len(list.Value.Items) < 2 {
		return nil, 0, nil
	}
	report, err := remoteReport(ctx, api, client.AllOutboxes)
	findings = slices.DeleteFunc(report.Value.Findings, func(f client.DoctorFinding) bool { return f.Level == client.DoctorOK || !names[f.Outbox] })
	return findings, len(names), err
}
