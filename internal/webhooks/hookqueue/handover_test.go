//go:build full

package hookqueue_test

import (
	"testing"
	"time"

	"jetmesh/internal/lab/testkit/meshtest"
)

func TestOwnNewEventIsSentWithoutARead(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	w := f.run(f.connect(f.url), nil).Writer()
	reads, err := f.m.Conn().SubscribeSync("$JS.API.STREAM.MSG.GET.*")
	if err != nil {
		t.Fatal(err)
	}
	sent := 0
	meshtest.Await(t, "a delivery without a read of the event or its record", func() bool { // the runner may still be starting
		if err := w.Write(t.Context(), testQueue, false, numbered("a", sent), time.Now(), time.Now()); err != nil {
			t.Fatal(err)
		}
		sent++
		f.awaitDepth(0)
		read := false
		for n, _, _ := reads.Pending(); n > 0; n-- {
			msg, _ := reads.NextMsg(meshtest.Patience)
			read = read || msg.Subject != "$JS.API.STREAM.MSG.GET.KV_mesh-floors"
		}
		return !read
	})
	f.wantInOrder("a", sent)
}
