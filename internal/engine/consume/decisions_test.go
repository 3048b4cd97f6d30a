package consume

import (
	"context"
	"sync"
	"testing"
	"time"
)

func TestRecordsAreReadWhileTheWatcherOfDecisionsFails(t *testing.T) {
	pool := newPool(t)
	stream, err := pool.bus.JS.Stream(t.Context(), pool.ledger.Stream)
	if err != nil {
		t.Fatal(err)
	}
	if err := pool.bus.JS.DeleteStream(t.Context(), pool.ledger.Stream); err != nil {
		t.Fatal(err)
	}
	var following sync.WaitGroup
	defer following.Wait()
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	following.Go(func() { pool.decided.Follow(ctx, func(string) {}) })
	await := func(readsRecords bool) {
		for began := time.Now(); pool.decided.MayHave("mail", "1") != readsRecords; time.Sleep(time.Millisecond) {
			if time.Since(began) > time.Minute {
				t.Fatalf("a start reads its record: got %t, want %t", !readsRecords, readsRecords)
			}
		}
	}
	await(true)

	if _, err := pool.bus.JS.CreateStream(t.Context(), stream.CachedInfo().Config); err != nil {
		t.Fatal(err)
	}
	await(false)
}
