package relay

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"jetmesh/internal/engine"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/engine/traffic"
	"jetmesh/internal/natsx/roster"
	"jetmesh/mesh"
)

// A tenantBound keeps a slow tenant's backlog in the table. An owner's processes pull past the messages of a
// tenant whose calls hang, so the window would send them that tenant's whole backlog.
//
// A tenant misses its turn while its unacked messages exceed twice the processes' slots, plus its outcomes of the last
// second. Only the messages of this session are counted. The zero value is ready for use.
type tenantBound struct {
	off      bool // the owner does not set the pace
	limit    int  // 0 if there is none, or the roster cannot be read
	reached  bool // by a tenant, since the roster was read
	nextRead time.Time
	tenants  map[tenantKey]*tenantLoad

	owner  meshtype.Durable // at the latest look
	seenAt time.Time
}

type tenantLoad struct {
	unacked  int
	outcomes traffic.Rate
}

// An unackedRow was sent for a lane, and has had no outcome.
type unackedRow struct {
	lane *lane
	item *item
	at   time.Time
}

const (
	minTenantBound = 8 // below it, the roster is not read
	rosterInterval = 10 * time.Second
	// outcomeGrace is how long a row counts as unacked whatever the durable says, since its outcome may be on its way.
	outcomeGrace = 5 * time.Second
)

func (b *tenantBound) excludes(tenant tenantKey, unsent int) bool {
	room := max(b.limit, minTenantBound) - unsent
	if load := b.tenants[tenant]; load != nil {
		room += int(load.outcomes.PerSecond(time.Now())) - load.unacked
	}
	if b.off || room > 0 {
		return false
	}
	b.reached = true
	return b.limit > 0 || b.nextRead.IsZero() // the next look reads the roster
}

// addUnacked counts a row that is being sent. The caller holds f.mu.
func (f *fairness) addUnacked(l *lane, it *item) {
	f.removeUnacked(it.event.ID)
	b := &l.bound
	if b.off {
		return
	}
	if b.tenants == nil {
		b.tenants = map[tenantKey]*tenantLoad{}
	}
	if b.tenants[it.tenant] == nil {
		b.tenants[it.tenant] = &tenantLoad{}
	}
	b.tenants[it.tenant].unacked++
	f.unacked[it.event.ID] = unackedRow{l, it, time.Now()}
}

// removeUnacked returns the load of the row's tenant, or nil if the row was not counted. The caller holds f.mu.
func (f *fairness) removeUnacked(id string) *tenantLoad {
	row, found := f.unacked[id]
	if !found {
		return nil
	}
	delete(f.unacked, id)
	load := row.lane.bound.tenants[row.item.tenant]
	load.unacked--
	return load
}

// settled notes the outcomes of rows.
func (f *fairness) settled(ids []string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	now := time.Now()
	for _, id := range ids {
		l := f.unacked[id].lane
		if l == nil {
			continue
		}
		f.removeUnacked(id).outcomes.Add(now, 1)
		if l.bound.reached && l.bound.limit > 0 && l.turns.size > 0 && l.window.room() > 0 {
			f.wake.signal()
		}
	}
}

// forgetAcked stops counting the rows that get no outcome, such as skipped and erased ones. It knows them by the owner's
// ack floor, or because the owner has fewer unacked messages than are counted.
func (f *fairness) forgetAcked() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.publisher.mu.Lock()
	defer f.publisher.mu.Unlock()
	delivered := map[*lane][]*inFlightRow{}
	for id, u := range f.unacked {
		b, row := &u.lane.bound, u.item.row
		switch {
		case b.off:
			f.removeUnacked(id)
		case b.seenAt.Sub(u.at) < outcomeGrace:
		case row == nil || row.streamSeq <= b.owner.AckFloor: // or it was not sent after all
			f.removeUnacked(id)
		case row.streamSeq <= b.owner.Delivered:
			delivered[u.lane] = append(delivered[u.lane], row)
		}
	}
	for l, rows := range delivered {
		slices.SortFunc(rows, func(a, b *inFlightRow) int { return cmp.Compare(a.streamSeq, b.streamSeq) })
		for _, row := range rows[:max(len(rows)-l.bound.owner.AckPending, 0)] {
			f.removeUnacked(row.id)
		}
	}
	now := time.Now()
	for _, l := range f.lanes {
		maps.DeleteFunc(l.bound.tenants, func(_ tenantKey, load *tenantLoad) bool {
			return load.unacked == 0 && load.outcomes.PerSecond(now) < 1
		})
	}
}

// updateBound follows a look at the owner.
func (f *fairness) updateBound(ctx context.Context, l *lane, p pacer, owner meshtype.Durable) {
	if owner.Name == "" { // NATS has not answered
		return
	}
	f.mu.Lock()
	b := &l.bound
	b.off = p.isRouter()
	b.owner = owner
	b.seenAt = time.Now()
	due := b.reached && !b.off && !b.seenAt.Before(b.nextRead)
	f.mu.Unlock()
	if !due {
		return
	}

	processes, err := f.roster.list(ctx, f.m)
	if err != nil {
		f.log.Debug().Err(err).Msg("cannot count the slots of a fair consumer's processes")
	}
	slots, pullsPast := 0, false
	for i := range processes {
		if s := processes[i].Subscription(owner.Subscription); s != nil {
			slots += s.Concurrency
			pullsPast = pullsPast || s.PullsPastSlowTenants
		}
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	b.reached = false
	b.limit = 0
	if pullsPast {
		b.limit = 2 * slots
	}
	b.nextRead = time.Now().Add(rosterInterval)
	if slots == 0 { // a process may be about to start
		b.nextRead = time.Now().Add(time.Second)
	}
}

// A rosterCache lets the lanes share their reads of the roster.
type rosterCache struct {
	mu        sync.Mutex
	processes []roster.Process
	readAt    time.Time
}

func (c *rosterCache) list(ctx context.Context, m *mesh.Mesh) ([]roster.Process, error) {
	c.mu.Lock()
	processes, fresh := c.processes, time.Since(c.readAt) < time.Second
	c.mu.Unlock()
	if fresh {
		return processes, nil
	}
	ctx, cancel := context.WithTimeout(ctx, slowLook)
	defer cancel()
	processes, err := engine.Of(m).Registry.Processes(ctx)
	if err != nil {
		return nil, err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.processes = processes
	c.readAt = time.Now()
	return processes, nil
}
