package overview

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"

	"jetmesh/admin/client"
	"jetmesh/admin/internal/handler"
	"jetmesh/internal/diagnose/doctor"
	"jetmesh/internal/natsx/natsconn"
	"jetmesh/mesh"
)

// maxReportAge is how long a report is reused for further requests.
const maxReportAge = 5 * time.Second

// A doctorRunner runs doctor's checks on request, one run at a time. It has its own goroutine, because with slow
// servers a run can outlast its request.
type doctorRunner struct {
	cfg     doctor.Config
	examine func(context.Context, doctor.Config) doctor.Report
	wake    chan struct{}

	mu     sync.Mutex
	report client.DoctorReport
	done   chan struct{} // closed when the current run ends; nil if no run is requested
}

func newDoctorRunner(s *handler.Deps, examine func(context.Context, doctor.Config) doctor.Report) *doctorRunner {
	lost := func(ctx context.Context, _ *pgxpool.Pool, _ *mesh.Mesh) (int, error) { return s.Backup.Lost(ctx) }
	lostPauses := func(ctx context.Context, _ *pgxpool.Pool, _ *mesh.Mesh) ([]string, error) {
		return s.Backup.Unpaused(ctx)
	}
	return &doctorRunner{
		examine: examine,
		cfg:     doctor.Config{Lost: lost, LostPauses: lostPauses, Pool: s.DB.Config(), Conn: s.Mesh.Conn(), Schema: s.Schema, Prefix: s.Mesh.Names.Prefix(), Domain: natsconn.Of(s.Mesh.JetStream()).Domain()},
		wake:    make(chan struct{}, 1),
		report:  client.DoctorReport{Findings: []client.DoctorFinding{}},
	}
}

func (c *doctorRunner) run(ctx context.Context) error {
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-c.wake:
		}
		found := c.examine(ctx, c.cfg)
		if ctx.Err() != nil {
			return nil
		}
		report := client.DoctorReport{AsOf: time.Now().UTC(), Errors: found.Errors, Warnings: found.Warnings}
		for _, f := range found.Findings {
			report.Findings = append(report.Findings, client.DoctorFinding{
				Check: f.Check, Subject: f.Subject, Level: client.DoctorFindingLevel(f.Level), Found: f.Found, Advice: f.Advice, Facts: f.Facts, Runbook: f.Runbook,
			})
		}
		c.mu.Lock()
		close(c.done)
		c.report = report
		c.done = nil
		c.mu.Unlock()
	}
}

func (c *doctorRunner) previous() client.DoctorReport {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.report
}

// latest returns a report of at most maxAge, or the previous one if ctx ends first.
func (c *doctorRunner) latest(ctx context.Context, maxAge time.Duration) client.DoctorReport {
	c.mu.Lock()
	if c.done == nil && time.Since(c.report.AsOf) > maxAge {
		c.done = make(chan struct{})
		c.wake <- struct{}{}
	}
	done := c.done
	c.mu.Unlock()
	if done != nil {
		select {
		case <-done:
		case <-ctx.Done():
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	report := c.report
	report.Running = c.done != nil
	return report
}

// GetDoctorReport runs doctor's checks. If they take more than half of the request's time, it returns the previous
// report.
func (s *Handlers) GetDoctorReport(ctx context.Context, _ handler.In[handler.None, handler.None]) (handler.Out, error) {
	ctx, cancel := context.WithTimeout(ctx, handler.TimeLeft(ctx)/2)
	defer cancel()
	report := s.doctor.latest(ctx, maxReportAge)
	s.addLoginFinding(&report)
	return handler.Out{Body: report}, nil
}

// addLoginFinding warns of an unavailable login provider. Only the admin server knows the provider, so package doctor
// cannot check it.
func (s *Handlers) addLoginFinding(report *client.DoctorReport) {
	if s.LoginProviderError == nil {
		return
	}
	if err := s.LoginProviderError(); err != nil {
		report.Warnings++
		report.Findings = append(slices.Clip(report.Findings), client.DoctorFinding{
			Check: "admin.login", Level: client.DoctorFindingLevel(doctor.Warning), Found: "The login provider is unavailable: " + err.Error(),
			Advice: "Check the provider, and the issuer's spelling. Until then nobody can log in there; sessions and tokens still work.",
		})
	}
}
