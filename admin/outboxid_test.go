//go:build full

package admin

import (
	"slices"
	"testing"
	"time"

	"github.com/google/uuid"

	"jetmesh/admin/internal/snapshot"
	"jetmesh/internal/lab/testkit/meshtest"
)

func TestCopyTakesOverNothingBeforeItsAdoption(t *testing.T) {
	t.Parallel()
	original, ctx := newJobsOutbox(t, meshtest.New(t)).relayed("orders"), t.Context()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	deathsOf := func(o *jobsOutbox) *snapshot.DeathWatcher {
		return snapshot.NewDeathWatcher(o.Deps, o.Log)
	}
	must(deathsOf(original).Poll(ctx))
	id, err := original.Outbox.Read(ctx)
	must(err)
	original.stopRelay()
	copied, m := newJobsOutbox(t, original.Copy()), original.Deps.Mesh

	later := meshtest.Event("crm")
	later.ID = uuid.NewString()
	later.Source = id.Source
	later.AggregateID = "later"
	_, err = m.JetStream().PublishMsg(ctx, later.Message("mesh.events.crm."+later.Type, later.ID))
	must(err)
	report, err := Eraser{DB: copied.Pool, Mesh: m, DryRun: true}.Erase(ctx, later.AggregateType, later.AggregateID)
	if err != nil || !slices.Equal(report.OtherOutboxes, []string{id.Source}) {
		t.Errorf("the copy would erase its original's event: %+v, %v", report, err)
	}

	// Another outbox has reported its dead sagas up to a later time.
	deaths, ahead := deathsOf(copied), time.Now().Add(time.Hour)
	_, revision, err := deaths.Load(ctx, snapshot.DeathsKey)
	must(err)
	must(deaths.Store(ctx, snapshot.DeathsKey, ahead, revision))
	meshtest.Await(t, "the adoption", func() bool {
		a, err := copied.Operator.Adoption(ctx)
		return err == nil && copied.Operator.Adopt(ctx, a) == nil
	})
	must(deaths.Poll(ctx))
	must(deaths.Bucket.All(ctx, snapshot.DeathsKey+".*", func(key string, data []byte, _ uint64) {
		if at := new(time.Time); at.UnmarshalJSON(data) != nil || !at.Before(ahead) {
			t.Errorf("%s skips the deaths up to %s", key, data)
		}
	}))
}
