//go:build full

package cli

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"jetmesh/internal/engine"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/operator/backup"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// runMailAndSMS runs two subscribers through whatever follows, pauses mail, and returns how often its handler has run.
func (m *lossyMesh) runMailAndSMS() *atomic.Int32 {
	mails := new(atomic.Int32)
	var subs []mesh.Subscription
	for _, name := range []string{"mail", "sms"} {
		sub := mesh.Handle(mesh.RawRoute(name, mesh.AnyType), func(context.Context, mesh.Delivery[[]byte]) error {
			if name == "mail" {
				mails.Add(1)
			}
			return nil
		})
		sub.Name = name
		subs = append(subs, sub)
	}
	m.Handle(subs...)
	m.Relay(outbox.RelayConfig{})
	m.awaitPaused("mail", false)
	m.awaitPaused("sms", false)
	m.expect(exitOK, "paused", "", "subs pause mail --until 1h")
	m.expect(exitOK, "paused", "", "subs pause sms --until 1h")
	return mails
}

func (m *lossyMesh) awaitPaused(name string, want bool) {
	m.t.Helper()
	meshtest.Await(m.t, "the durable of "+name, func() bool {
		s, err := engine.Of(m.admin.Service.Mesh).Registry.Subscription(m.t.Context(), name)
		return err == nil && s.Durable != nil && s.Durable.Paused == want
	})
}

//test:slow
func TestRecoverRestoresPausesBeforeASubscriberStarts(t *testing.T) {
	t.Parallel()
	m := lossy(t, backupKey)
	mails := m.runMailAndSMS()
	m.expect(exitOK, "", "", "subs resume sms")
	mail := m.Write(meshtest.Event("mail"))[0].Row.ID
	m.loseStore()

	m.expect(exitOK, "NATS has lost 1 pause, which will be restored first: mail until", "", "recover --dry-run")
	m.expect(exitFailure, "", "does not exist", "topology restore")
	var result struct {
		CreatedStreams []string
		NATSStore      struct{ RestoredPauses []backup.Pause }
	}
	if err := json.Unmarshal([]byte(m.expect(exitOK, "KV_mesh-floors", "", "recover --yes -o json --total-bytes 268435456")), &result); err != nil {
		t.Fatal(err)
	}
	if p := result.NATSStore.RestoredPauses; len(p) != 1 || p[0].Subscriber != "mail" || p[0].By != "ann" {
		t.Errorf("the restored pauses are %+v, want ann's of mail", p)
	}
	created := func(stream string) time.Time {
		return must(m.admin.Service.Mesh.JetStream().Stream(t.Context(), stream))(t).CachedInfo().Created
	}
	if !created("KV_mesh-floors").Before(created("MESH_EVENTS")) {
		t.Error("subscribers could start before their pauses had a bucket")
	}
	m.AwaitStatus(m.Write(meshtest.Event("sms"))[0].Row.ID, outbox.StatusDispatched)
	meshtest.Await(t, "the mail to wait behind the pause", func() bool {
		s, err := engine.Of(m.admin.Service.Mesh).Registry.Subscription(t.Context(), "mail")
		return mails.Load() > 0 || err == nil && s.Durable != nil && s.Durable.Paused && s.Durable.Pending > 0
	})
	if n := mails.Load(); n != 0 {
		t.Errorf("the paused subscriber has run %d times", n)
	}
	m.expect(exitOK, "Nothing to repair", "", "recover")
	m.await("paused", "subs show mail")
	m.expect(exitOK, "", "", "subs resume mail")
	m.AwaitStatus(mail, outbox.StatusDispatched)
}

func TestLostPausesAreNamedIfTheStreamsWereMadeOtherwise(t *testing.T) {
	t.Parallel()
	for repair, want := range map[string]string{"recover --yes": "Paused again: mail until", "topology restore": "restored pause    mail"} {
		t.Run(repair, func(t *testing.T) {
			t.Parallel()
			m := lossy(t, backupKey)
			m.runMailAndSMS()
			m.loseStore()
			m.expect(exitOK, "Next: run `jetmesh recover` now", "", "setup --total-bytes 268435456")
			m.awaitPaused("mail", false)
			m.awaitPaused("sms", false)
			setVariable(t, "JETMESH_TOKEN", m.token("*"))
			const alert = "NATS has lost 2 pauses, so nothing stops mail, sms"
			m.await(alert, "doctor")
			m.await(alert, "overview")
			metrics := prometheus.NewRegistry()
			metrics.MustRegister(m.admin.Collector())
			meshtest.Await(t, "the condition that Prometheus alerts on", func() bool {
				return strings.Contains(fmt.Sprint(must(metrics.Gather())(t)), "check_admin_pauses")
			})

			m.expect(exitOK, "", "", "subs resume sms")
			m.await("NATS has lost 1 pause, so nothing stops mail", "doctor")
			m.expect(exitOK, want, "", repair)
			m.awaitPaused("mail", true)
			m.awaitPaused("sms", false)
			if _, out, _ := runCommand(t, "doctor"); strings.Contains(out, "admin.pauses") {
				t.Errorf("doctor still names a lost pause:\n%s", out)
			}
		})
	}
}
