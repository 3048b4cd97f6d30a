package overview

import (
	"context"
	"slices"
	"strings"
	"time"

	"jetmesh/admin/client"
	"jetmesh/admin/internal/access"
	"jetmesh/admin/internal/handler"
	"jetmesh/admin/internal/snapshot"
	"jetmesh/internal/diagnose/doctor"
	"jetmesh/internal/diagnose/lasterror"
)

const (
	// checkFailed begins the errorCode of a cause that is one of doctor's findings. The name of the check follows.
	checkFailed = "check_"
	// ChecksUnknown is the errorCode of a cause that says that the checks got no answer.
	ChecksUnknown = "checks_unknown"

	calmReportAge = 30 * time.Second // how long a report without findings is reused
	outageWait    = 1500 * time.Millisecond

	// Alerts and metrics need reports all the time, so they accept older ones.
	calmBackgroundAge     = 5 * time.Minute
	troubledBackgroundAge = time.Minute // a finding must be confirmed before it alerts
)

// A reportFunc returns doctor's report of outages, and the age from which it tells nothing.
type reportFunc func(ctx context.Context, answering, relayInTrouble bool) (report client.DoctorReport, tooOld time.Duration)

// checkCauses adds what doctor finds wrong with the servers. An unreachable server has a cause already, which gets
// doctor's error and remedy.
func (s *Handlers) checkCauses(ctx context.Context, o *draft, snap *snapshot.Snapshot, latestReport reportFunc) {
	o.Checked = true
	answering := snap.IsCurrent(snapshot.PostgresServer, snapshot.NATSServer)
	report, tooOld := latestReport(ctx, answering, slices.ContainsFunc(o.causes, func(c cause) bool { return c.Kind == "relay" }))
	unknown := time.Since(report.AsOf) > tooOld
	if unknown {
		report.Findings = nil
	}
	for _, f := range report.Findings {
		if f.Facts["unanswered"] != nil {
			unknown = true
			continue
		}
		if !access.ActorOf(ctx).May(access.ViewDoctor) { // findings name hosts and users
			f = client.DoctorFinding{Check: f.Check, Found: "the check fails", Advice: "doctor has the details"}
		}
		addFinding(o, snap, f)
	}
	for server, condition := range awayCondition {
		if c, err := o.find(condition), snap.Errors[server]; c != nil && c.Remedy == "" && err != nil && access.ActorOf(ctx).May(access.ViewDoctor) {
			c.Remedy = sentence("a query of this admin server fails: " + lasterror.Text(err))
		}
	}
	if unknown && answering {
		o.add(codedCause(client.Cause{
			Kind: "relay", Code: client.EventsWaiting, ErrorCode: ChecksUnknown, Source: snap.Relay.Source, Text: "Some checks of the servers got no answer in time.", Command: "doctor",
		}))
	}
}

// outageReport waits for a new report only if the last one is old. Whoever polls gets the new one next time.
func (s *Handlers) outageReport(ctx context.Context, answering, relayInTrouble bool) (client.DoctorReport, time.Duration) {
	previous, maxAge := s.outages.previous(), calmReportAge
	if len(previous.Findings) > 0 || !answering || relayInTrouble {
		maxAge = maxReportAge
	}
	wait := handler.TimeLeft(ctx) * 2 / 3
	if time.Since(previous.AsOf) <= 2*maxAge {
		wait = 0
	} else if !answering {
		wait = min(wait, outageWait)
	}
	ctx, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	return s.outages.latest(ctx, maxAge), 2 * calmReportAge
}

// backgroundReport never waits. If the last report is old, a later call gets a new one.
func (s *Handlers) backgroundReport(ctx context.Context, _, _ bool) (client.DoctorReport, time.Duration) {
	maxAge := calmBackgroundAge
	if len(s.outages.previous().Findings) > 0 {
		maxAge = troubledBackgroundAge
	}
	ctx, cancel := context.WithCancel(ctx)
	cancel()
	return s.outages.latest(ctx, maxAge), 2 * calmBackgroundAge
}

func addFinding(o *draft, snap *snapshot.Snapshot, f client.DoctorFinding) {
	server, source := snapshot.PostgresServer, snap.Relay.Source
	if doctor.IsOfNATS(f.Check) {
		server = snapshot.NATSServer
		source = ""
	}
	text := strings.TrimSpace(f.Check+" "+f.Subject) + ": " + f.Found + "."
	if c := o.find(awayCondition[server]); c != nil {
		if c.Error == "" {
			c.Error = f.Found
			c.Remedy = text + " " + sentence(f.Advice)
			if !strings.HasSuffix(f.Check, ".connection") {
				c.Text = server + " answers, but does not work."
			}
		}
		return
	}
	c := client.Cause{
		Kind: "relay", Code: client.EventsWaiting, ErrorCode: checkFailed + f.Check, NeedsPerson: true, Source: source, Text: text, Remedy: sentence(f.Advice), Command: "doctor",
	}
	if !slices.ContainsFunc(o.causes, func(other cause) bool { return other.ErrorCode == c.ErrorCode && other.Remedy == c.Remedy }) {
		o.add(codedCause(c)) // one cause stands for all streams that share a remedy
	}
}
