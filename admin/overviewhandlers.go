package admin

import (
	"context"

	"github.com/rs/zerolog"

	"jetmesh/admin/internal/handler"
	"jetmesh/admin/internal/snapshot"
)

// overviewHandlers has the operations that sum up the mesh's health: the overview, rates, charts and the doctor's report.
type overviewHandlers struct {
	*handler.Deps
	snapshots *snapshot.Lookout
	rates     *rates
	charts    *chartRecorder
	checkup   *checkup
}

// newOverview must be called before snapshots runs.
func newOverview(d *handler.Deps, snapshots *snapshot.Lookout, log zerolog.Logger) *overviewHandlers {
	s := &overviewHandlers{Deps: d, snapshots: snapshots, rates: newRates(d, log), checkup: newCheckup(d)}
	s.charts = newChartRecorder(s, log)
	snapshots.OnRefresh(s.rates.take, s.charts.take)
	return s
}

// loops returns the background work that the handlers depend on. Each function runs until its context ends.
func (s *overviewHandlers) loops() []func(context.Context) error {
	return []func(context.Context) error{s.rates.run, s.charts.run, s.checkup.run}
}
