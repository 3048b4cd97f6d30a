package relay

import (
	"fmt"
	"reflect"
	"runtime"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/engine/tuning"
	"jetmesh/internal/outbox/store"
	"jetmesh/internal/retry"
	"jetmesh/mesh"
)

func rowOf(seq int64, aggregate string) *item {
	return &item{seq: seq, event: mesh.Event{AggregateID: aggregate}}
}

func TestEachOfTenThousandTenantsIsServedOnceInATurn(t *testing.T) {
	t.Parallel()
	const tenants, each = 10_000, 3
	var queues turns
	for seq := range int64(tenants * each) {
		queues.add(rowOf(seq, ""), fmt.Sprint(seq/each), false)
	}
	for turn := range int64(each) {
		var seqs []int64
		for range tenants / 8 {
			seqs = append(seqs, queues.take(8, new(lane).leavesOut())...)
		}
		for tenant, seq := range seqs {
			if want := int64(tenant)*each + turn; seq != want {
				t.Fatalf("place %d of turn %d has row %d, want %d", tenant, turn, seq, want)
			}
		}
	}
	if queues.size != 0 {
		t.Errorf("%d rows are left", queues.size)
	}
}

func TestNewcomersNeitherWaitForATurnNorStopIt(t *testing.T) {
	t.Parallel()
	var queues turns
	for seq := range int64(100) {
		queues.add(rowOf(seq, ""), fmt.Sprint(seq), false)
	}
	queues.take(1, new(lane).leavesOut())
	for seq := range int64(100) {
		queues.add(rowOf(1000+seq, ""), fmt.Sprint("new", seq), false)
	}
	if got, want := queues.take(4, new(lane).leavesOut()), []int64{1000, 1, 1001, 2}; !slices.Equal(got, want) {
		t.Errorf("got rows %v, want %v", got, want)
	}
}

func TestOrderedAggregateStaysInOneQueueAndARowIsQueuedOnce(t *testing.T) {
	t.Parallel()
	var queues turns
	for range 2 {
		queues.add(rowOf(1, "x"), "busy", true)
		queues.add(rowOf(2, "y"), "busy", true)
		queues.add(rowOf(3, "y"), "quiet", true)
		queues.add(rowOf(4, "z"), "quiet", true)
	}
	if got, want := queues.take(10, new(lane).leavesOut()), []int64{1, 4, 2, 3}; !slices.Equal(got, want) {
		t.Errorf("got rows %v, want %v", got, want)
	}
}

// It is not parallel, because it measures the heap.
func TestFullQueuesTakeUnder64MB(t *testing.T) {
	t.Run("ordered", func(t *testing.T) { measureFullQueues(t, true) })
	t.Run("unordered, with retries", func(t *testing.T) { measureFullQueues(t, false) })
}

func measureFullQueues(t *testing.T, ordered bool) {
	heap := func() int64 {
		var stats runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&stats)
		return int64(stats.HeapAlloc)
	}
	before, padding := heap(), strings.Repeat("x", 200)
	var queues turns
	limit := int64(tuning.Default().MaxFairEvents)
	for seq := range limit {
		queues.add(rowOf(seq, fmt.Sprint(seq)), fmt.Sprint(seq%maxFairTenants, padding), ordered)
	}
	if !ordered {
		for seq := range limit + retryReserve {
			queues.addRetry(limit+seq, fmt.Sprint(seq%maxFairTenants, padding))
		}
	}
	used := heap() - before
	t.Logf("%d rows of %d tenants take %d MB", queues.size, len(queues.byTenant), used/1e6)
	if used > 64e6 {
		t.Error("that is more than the manual says")
	}
}

func TestWhoSetsThePace(t *testing.T) {
	t.Parallel()
	durable := func(name, fairBy string) meshtype.Durable {
		return meshtype.Durable{Name: name, Subscription: name, FairBy: fairBy, Consumers: []string{name + "'s"}}
	}
	got := pacersOf([]meshtype.Durable{durable("fair", "team"), durable("plain", ""), durable("hook_1", ""), durable("webhook-router_c", "")})
	if want := map[string]pacer{"fair's": {"fair", "team"}, "webhook-router_c's": {durable: "webhook-router_c"}}; !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

func TestFloodRestsOnlyForARouterThatWorksOffItsLoad(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var load routerLoad
		for i, look := range []struct {
			unacked int
			rest    bool
		}{
			{900, false},
			{1900, true},
			{1800, true},
			{1805, true},
			{1800, false}, // only a few messages pass the stuck ones
			{1700, true},
		} {
			if rest := load.tooHigh(look.unacked); rest != look.rest {
				t.Errorf("look %d: rest is %t", i, rest)
			}
			time.Sleep(maxRest * 2 / 3)
		}
		if w := (window{routed: true, recent: 9000, lookedAt: time.Now()}); w.size() != maxRouterLoad {
			t.Errorf("a router's window has room for %d", w.size())
		}
	})
}

func TestWideWindowGivesATenantNoMoreThanItsBound(t *testing.T) {
	t.Parallel()
	l := &lane{bound: tenantBound{limit: 32}}
	for seq := range int64(500) {
		l.turns.add(&item{seq: seq}, "hanging", false)
	}
	if got := l.turns.take(1000, l.leavesOut()); len(got) != 32 {
		t.Errorf("the tenant gets %d events, want 32", len(got))
	}
}

func TestOnlyTheTenantThatFillsTheLagIsLeftOut(t *testing.T) {
	l := lane{bound: tenantBound{off: true}, lag: lagRoom{free: 250, unacked: map[tenantKey]int{keyOf("", "retrying"): 250, keyOf("", "healthy"): 20}}}
	l.turns.add(&item{seq: 1}, "retrying", false)
	for seq := range int64(200) {
		l.turns.add(&item{seq: 1000 + seq}, "healthy", false)
	}
	if got := l.turns.take(1000, l.leavesOut()); len(got) != 200 || got[0] != 1000 {
		t.Errorf("took %d rows, want the 200 of the healthy tenant", len(got))
	}
}

func TestRetriesAlternateWithTheirTenantsNewRowsAndAreQueuedOnce(t *testing.T) {
	var queues turns
	for _, seq := range []int64{3, 1, 3, 2} {
		queues.addRetry(seq, "a")
	}
	queues.add(&item{seq: 10}, "a", false)
	queues.add(&item{seq: 11}, "a", false)
	queues.add(&item{seq: 12}, "b", false)
	got := queues.take(10, func(*tenantQueue) bool { return false })
	if want := []int64{10, 12, 3, 11, 1, 2}; !slices.Equal(got, want) {
		t.Errorf("the rows were served as %v, want %v", got, want)
	}
}

func TestQueuedRetriesAreBoundedAndOneTenantKeepsNoOtherOut(t *testing.T) {
	t.Parallel()
	const limit = 1000
	l := &lane{watch: retry.NewSignal()}
	f := &fairness{session: &session{Relay: &Relay{}}, routes: &routes{}, lanes: map[string]*lane{"billing": l}}
	f.tuning.MaxFairEvents = limit
	f.routes.pacers.Store(&map[string]pacer{"billing": {fairBy: "tenant"}})
	var seq int64
	offer := func(tenant string, n int) (queued int) {
		before := l.turns.size
		e := mesh.Event{Consumer: "billing", Headers: map[string]string{"tenant": tenant}}
		for range n {
			seq++
			if !f.queueRetry(&item{seq: seq, tracked: store.TrackRedeliver, event: e}) {
				t.Fatal("a retry would be sent without its turn")
			}
		}
		return l.turns.size - before
	}
	if n := offer("flood", 2*limit); n != limit {
		t.Errorf("%d retries of a flood are queued, want %d", n, limit)
	}
	if n := offer("quiet", shortQueue); n != shortQueue {
		t.Errorf("%d retries of another tenant are queued, want %d", n, shortQueue)
	}
	for tenant := range 2000 {
		offer(fmt.Sprint(tenant), shortQueue)
	}
	if want := limit + retryReserve; l.turns.size != want {
		t.Errorf("%d retries are queued, want %d", l.turns.size, want)
	}

	l.turns = turns{}
	for tenant := range maxFairTenants + 10 {
		offer(fmt.Sprint(tenant), 1)
	}
	if n := len(l.turns.byTenant); n != maxFairTenants {
		t.Errorf("%d tenants have a queue, want %d", n, maxFairTenants)
	}
}
