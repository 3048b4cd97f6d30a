package overview

import (
	"context"

	"github.com/rs/zerolog"

	"jetmesh/admin/internal/handler"
	"jetmesh/admin/internal/snapshot"
)

// OverviewHandlers has the operations that sum up the mesh's health: the overview, rates, charts and the doctor's report.
type OverviewHandlers struct {
	*handler.Deps
	snapshots *snapshot.Lookout
	rates     *rates
	charts    *chartRecorder
	checkup   *checkup
}

// NewOverview must be called before snapshots runs.
func NewOverview(d *handler.Deps, snapshots *snapshot.Lookout, log zerolog.Logger) *OverviewHandlers {
	s := &OverviewHandlers{Deps: d, snapshots: snapshots, rates: newRates(d, log), checkup: newCheckup(d)}
	s.charts = newChartRecorder(s, log)
	snapshots.OnRefresh(s.rates.take, s.charts.take)
	return s
}

// Loops returns the background work that the handlers depend on. Each function runs until its context ends.
func (s *OverviewHandlers) Loops() []func(context.Context) error {
	return []func(context.Context) error{s.rates.run, s.charts.run, s.checkup.run}
}
