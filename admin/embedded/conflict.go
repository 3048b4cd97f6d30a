package embedded

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"jetmesh/internal/diagnose/health"
	"jetmesh/internal/diagnose/lasterror"
	"jetmesh/internal/engine"
	"jetmesh/internal/natsx/natsconn"
	"jetmesh/internal/operator"
	"jetmesh/internal/pg/readcommitted"
	"jetmesh/internal/retry"
	"jetmesh/mesh"
)

// watchConflict looks for another program that keeps this one from working, until stop is called. find describes the
// conflict, or returns "". One that outlasts a deploy is reported.
func (s *Server) watchConflict(ctx context.Context, report lasterror.Report, find func(context.Context) string) (stop func()) {
	return s.watchLasting(ctx, report, find, func(conflict string) {
		s.cfg.Logger.Warn().Str("error", conflict).Str("remedy", report.Remedy).Msg("another program on this schema keeps this instance from working")
	})
}

// watchLasting reports a problem that outlasts a deploy, and calls warn once for it.
func (s *Server) watchLasting(ctx context.Context, report lasterror.Report, find func(context.Context) string, warn func(problem string)) (stop func()) {
	since := time.Now()
	warned := false
	return s.watch(ctx, report, func(ctx context.Context) (string, time.Time) {
		problem := find(ctx)
		if problem == "" {
			since = time.Now()
			warned = false
		}
		if time.Since(since) < s.patience {
			return "", since
		}
		if !warned {
			warn(problem)
		}
		warned = true
		return problem, since
	})
}

// watch reports a problem in Postgres, where overview and doctor read it, until stop is called. find returns "" while
// there is none.
func (s *Server) watch(ctx context.Context, report lasterror.Report, find func(context.Context) (problem string, since time.Time)) (stop func()) {
	host, _ := os.Hostname() // the process id is still a hint
	report.Instance = fmt.Sprint(host, "-", os.Getpid())
	report.Outbox = health.OutboxOf(s.cfg.DB, s.cfg.Schema)
	table := health.ErrorsIn(s.cfg.DB, s.cfg.Schema)
	ctx, cancel := context.WithCancel(ctx)
	var watching sync.WaitGroup
	watching.Go(func() {
		reported := false
		withdraw := func() {
			if reported {
				report.DeleteFrom(table)
			}
			reported = false
		}
		defer withdraw()
		for range retry.NowAndEvery(ctx, s.patience/12) {
			problem, since := find(ctx)
			if problem == "" {
				withdraw()
				continue
			}
			reported = true
			report.Error = problem
			report.Since = since.UTC()
			report.StoreIn(ctx, table)
		}
	})
	return func() {
		cancel()
		watching.Wait()
	}
}

// subscriptionNames lists the subscriptions that have handlers.
func (s *Server) subscriptionNames() []string {
	names := []string{}
	for _, sub := range s.cfg.Subscriptions {
		if !engine.IsTask(sub) && engine.ReadModelOf(sub) == "" {
			names = append(names, sub.Name)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// selectActive finds no row while the holder is starting, or if its release does not record subscriptions.
const selectActive = `select document->>'holder', array(select json_array_elements_text(document->'subscriptions'))
from {{schema}}.admin_backup where bucket = 'embedded' and key = 'lease' and document->>'subscriptionsOf' = revision::text`

// watchOtherService reports this instance if it waits for another service, and not for a replica.
func (s *Server) watchOtherService(ctx context.Context) (stop func()) {
	report := lasterror.Report{Role: lasterror.Handlers,
		Remedy: "only one embedded instance is active for a schema: finish the deploy, or give each service its own Config.Dir and Config.Schema, and its clients that schema with WithSchema"}
	return s.watchConflict(ctx, report, func(ctx context.Context) string {
		if !s.state.Load().ready {
			return ""
		}
		var holder string
		var running []string
		err := readcommitted.DB{Pool: s.cfg.DB}.QueryRow(ctx, s.cfg.Schema.SQL(selectActive)).Scan(&holder, &running)
		idle := slices.DeleteFunc(s.subscriptionNames(), func(name string) bool { return slices.Contains(running, name) })
		if err != nil || len(idle) == 0 {
			return ""
		}
		return fmt.Sprintf("it waits for the instance at %s, which does not run its subscribers: %s", holder, strings.Join(idle, ", "))
	})
}

// watchOtherRelay reports a relay that has the outbox's lease, and sends the events to another NATS.
func (s *Server) watchOtherRelay(ctx context.Context, m *mesh.Mesh) (stop func()) {
	report := lasterror.Report{Role: lasterror.Relay, Remedy: "stop that relay: an embedded service runs its own"}
	process := m.Instance()[:strings.LastIndex(m.Instance(), "-")+1] // default instances differ only after host and process id
	return s.watchConflict(ctx, report, func(ctx context.Context) string {
		st, err := operator.Schema(s.cfg.Schema).State(ctx, s.cfg.DB)
		holder := st.Lease.Holder
		if err != nil || !st.Lease.Held() || holder == s.cfg.Mesh.Instance || strings.HasPrefix(holder, process) {
			return ""
		}
		seen, err := natsconn.Of(m.JetStream()).ObserveDurable(ctx, m.Names.OutcomesStream(), m.Names.OutcomesDurable(st.Source))
		if err != nil || seen.Pulled || seen.Acked {
			return ""
		}
		return fmt.Sprintf("relay %s has the outbox's lease, but does not use the embedded NATS", holder)
	})
}
