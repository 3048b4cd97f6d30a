//go:build full

package topiclog

import (
	"testing"

	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/internal/pg/readcommitted"
)

func TestPauseFollowsThePagesThatAStepReads(t *testing.T) {
	t.Parallel()
	ctx, pool := t.Context(), pgtest.Pool(t, nil)
	l := &Log{Config: Config{DB: readcommitted.DB{Pool: pool}, Schema: "public"}}
	step := func(prepare string) bool {
		t.Helper()
		if _, err := pool.Exec(ctx, prepare); err != nil {
			t.Fatal(err)
		}
		batch := readcommitted.NewBatch()
		l.sample(batch, func() { batch.Queue(`select count(*) from topic`) })
		if err := l.send(ctx, batch); err != nil {
			t.Fatal(err)
		}
		return l.pacer.pause() > 0
	}
	l.pacer.unsampled = sampleStep
	if step(`create table topic (padding text) with (fillfactor = 10); create table topic_subscriber (); insert into topic values ('')`) {
		t.Error("a step over one page is followed by a pause")
	}
	l.pacer.unsampled = sampleStep
	if !step(`insert into topic select repeat('x', 900) from generate_series(1, 1000)`) {
		t.Errorf("no pause after a step over %d pages", l.pacer.pages)
	}
	if step(`truncate topic`) {
		t.Error("the pause outlasts the pages")
	}
}
