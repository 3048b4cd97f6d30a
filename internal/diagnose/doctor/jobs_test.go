//go:build full

package doctor_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"jetmesh/internal/diagnose/doctor"
	"jetmesh/internal/engine"
	"jetmesh/internal/upkeep"
	"jetmesh/mesh"
)

func TestStalledJobsAreNamed(t *testing.T) {
	t.Parallel()
	p := newPatient(t)
	m, err := mesh.New(p.NC, mesh.Config{})
	if err != nil {
		t.Fatal(err)
	}
	put := func(key, text string) {
		if _, err := (engine.Documents{Mesh: m, Bucket: m.Names.AdminBucket()}).Put(t.Context(), key, []byte(text), 0, 0); err != nil {
			t.Fatal(err)
		}
	}
	long, alive := time.Now().Add(-time.Hour).Format(time.RFC3339), time.Now().Add(time.Hour).Format(time.RFC3339)
	var list []string
	for _, j := range []struct{ id, outbox, updatedAt, more string }{
		{"orphan", "shop", long, ""}, {"paused", "shop", long, `,"paused":true`},
		{"running", "billing", alive, `,"holder":"a"`}, {"failing", "billing", alive, `,"holder":"a","failingSince":"` + long + `"`}, {"queued", "billing", long, ""},
	} {
		put(upkeep.JobKey(j.id), fmt.Sprintf(`{"id":%q,"kind":"replay-events","outboxName":"%s.mesh","updatedAt":%q%s}`, j.id, j.outbox, j.updatedAt, j.more))
		list = append(list, fmt.Sprintf(`{"id":%q,"outbox":%q}`, j.id, j.outbox))
	}
	put(upkeep.JobList, "["+strings.Join(list, ",")+"]")
	_, by := examineUntil(t, doctor.Config{ConnectNATS: p.cfg.ConnectNATS, Timeout: p.cfg.Timeout}, "the jobs to be read", func(by map[string]doctor.Finding) bool {
		return by["jobs.stalled orphan"].Found != ""
	})
	expect(t, by, "jobs.stalled orphan", doctor.Warning, "no admin server of outbox shop.mesh")
	expect(t, by, "jobs.stalled failing", doctor.Warning, "retried one step for 1h")
	for _, id := range []string{"paused", "running", "queued"} {
		if f, named := by["jobs.stalled "+id]; named {
			t.Errorf("got %+v, want no finding for job %s", f, id)
		}
	}
}
