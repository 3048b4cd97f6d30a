//go:build full

package consoletest

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"jetmesh/admin"
	"jetmesh/internal/engine"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// chartLabel is what a chart tells a screen reader, which includes its gaps.
func (b *tab) chartLabel(start string) string {
	return eval[string](b, `[...document.querySelectorAll('.plot')].map((e) => e.ariaLabel).find((s) => s.startsWith(%s)) ?? ''`, start)
}

//test:slow
func TestChartsShowFailuresLatencyMarksAndGaps(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	var mail mailServer
	env.Relay(outbox.RelayConfig{})
	env.Handle(mesh.Handle(mesh.RawRoute("mail", "receipt.requested"), mail.send))
	id := env.Write(receipt(1, mesh.NoRetries))[0].Row.ID
	env.AwaitStatus(id, "failed")
	// An earlier server ran for a week, except for some time in the last hour.
	if _, err := env.Pool.Exec(t.Context(), `
		insert into mesh.chart_minute
		select date_trunc('minute', now()) - n * interval '1 min', n / 7 % 5, case when n between 4000 and 4300 then 900 when n between 300 and 400 then 70 else 0 end, 0, '{}'
		from generate_series(1, 10000) n where n not between 20 and 29`); err != nil {
		t.Fatal(err)
	}

	b := newTab(t, serve(t, env).base, desk)
	b.open("/")
	b.sees("Peak: 1 exhausted 4 retrying")
	if label := b.chartLabel("Exhausted and retrying"); !strings.Contains(label, "No data from") {
		t.Errorf("the gap is not shown: %s", label)
	}
	b.press("24 hours")
	b.sees("70 exhausted")
	b.press("7 days")
	b.sees("900 exhausted")
	if b.address() != "/?range=7d" {
		t.Errorf("the address is %s", b.address())
	}

	mail.back.Store(true)
	b.open("/events/" + id)
	b.press("Replay")
	b.confirm("Replay")
	env.AwaitStatus(id, "dispatched")
	env.AwaitStatus(env.Write(receipt(2, 0))[0].Row.ID, "dispatched")
	b.open("/subscriptions/mail")
	b.press("Pause…")
	b.confirm("Pause")
	b.sees("Paused mail")
	b.open("/")
	b.await("the marks", func() bool {
		marks := eval[string](b, `document.querySelector('.marks')?.innerText ?? ''`)
		return strings.Contains(marks, "Replay") && strings.Contains(marks, "Paused mail")
	})
	b.sees("s median")
}

func TestDoctorPageAndEnvironmentName(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	env.Relay(outbox.RelayConfig{})
	env.Handle(mesh.Handle(mesh.RawRoute("mail", "receipt.requested"), (&mailServer{}).send))
	env.AwaitStatus(env.Write(receipt(1, mesh.NoRetries))[0].Row.ID, "failed")

	b := newTab(t, serve(t, env, func(c *admin.Config) { c.Environment = "staging-eu" }).base, phone)
	b.open("/doctor")
	for _, text := range []string{"staging-eu", "Doctor found", "outbox.failed", "Runbook", "checks passed"} {
		b.sees(text)
	}
	b.gone("nats.connection")
	eval[bool](b, `document.querySelector('.fold').open = true`)
	b.sees("nats.connection")
	b.await("the environment in the tab's title", func() bool { return strings.HasPrefix(eval[string](b, `document.title`), "staging-eu") })
	if eval[bool](b, `document.documentElement.scrollWidth > %s`, phone.width) {
		t.Error("the page is wider than the phone")
	}
	if !env.NC.IsConnected() {
		t.Error("doctor closed the server's connection")
	}
}

func TestPipelineNamesTheMinuteOfItsRate(t *testing.T) {
	t.Parallel()
	s := serve(t, meshtest.New(t))
	m := s.admin.Service.Mesh
	bucket := engine.Documents{Mesh: m, Bucket: m.Names.AdminBucket()}
	// Two minutes that an earlier server has recorded. They lie ahead, so that this server records no later one.
	end := time.Now().UTC().Truncate(time.Minute).Add(30 * time.Minute)
	for _, at := range []int64{end.Unix()/60 - 1, end.Unix() / 60} {
		meshtest.Await(t, "the bucket", func() bool {
			_, err := bucket.Put(t.Context(), fmt.Sprint("rate.", at), []byte(`{"subs":{"mail":[0,0,0]},"handled":{"mail":155}}`), 0, time.Hour)
			return err == nil || errors.Is(err, mesh.ErrConflict)
		})
	}
	b := newTab(t, s.base, desk)
	b.open("/")
	b.sees("Handled 155 from " + end.Add(-time.Minute).Format("15:04") + " to " + end.Format("15:04"))
}
