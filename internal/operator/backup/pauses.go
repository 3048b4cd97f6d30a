package backup

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"jetmesh/internal/engine"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/engine/registry"
	"jetmesh/internal/retry"
	"jetmesh/mesh"
)

// pause is not among the kinds: in NATS a pause is one field of a checkpoint, which changes all the time. For that
// reason, too, pauses are polled, not followed.
var pause = &Kind{name: "pause", bucket: mesh.Names.FloorsBucket, prefix: "pause."}

// pauseInterval bounds how long a pause lacks its copy, unless it was set through this admin server.
const pauseInterval = 15 * time.Second

// A Pause is an operator's pause of a subscriber.
type Pause struct {
	Subscriber string    `json:"subscriber"`
	Until      time.Time `json:"until"`
	By         string    `json:"by,omitempty"` // who set it through the admin API
}

// A pauseDifference says how the pauses in NATS and their copies disagree.
type pauseDifference struct {
	stale      []*row           // the copies to write
	ended      []*row           // the copies of pauses that have expired, or were ended
	lost       []registry.Pause // by kind and name
	rolledBack []*row           // the copies that have a later revision than their stream
	digest     string           // of the listing
}

func (b *Backup) registry() *registry.Registry { return engine.Of(b.cfg.Mesh).Registry }

func (b *Backup) pauseCopies(ctx context.Context) (map[string]*row, error) {
	return b.query(ctx, pause, `
		select bucket, key, document, null::bytea, sealed_by, store, revision, saved_at, false
		from {{schema}}.admin_backup where bucket = $1 and starts_with(key, $2)`, pause.prefix)
}

// A pauseListing is what one store says about pauses. It is zero if the bucket is missing.
type pauseListing struct {
	streamID     int64
	lastRevision uint64
	inForce      []registry.Pause
	decided      map[string]time.Time
}

func (b *Backup) listPauses(ctx context.Context) (l pauseListing, err error) {
	s, err := b.stream(ctx, pause)
	if errors.As(err, new(*meshtype.TopologyError)) {
		return l, nil
	}
	if err != nil {
		return l, err
	}
	l.streamID = streamIDOf(s)
	l.lastRevision = s.CachedInfo().State.LastSeq
	if l.inForce, err = b.registry().Pauses(ctx); err != nil {
		return l, err
	}
	if l.decided, err = b.registry().PauseDecisions(ctx); err != nil {
		return l, err
	}
	// With the id of the old store, an empty listing of the new one would mean that all subscribers were resumed.
	if s, err = b.stream(ctx, pause); err == nil && streamIDOf(s) != l.streamID {
		err = errors.New("backup: NATS lost its store while the pauses were read")
	}
	return l, err
}

// digest changes with the pauses and the store, but not with the checkpoints' revisions.
func (l pauseListing) digest() string {
	var parts []string
	for _, p := range l.inForce {
		document, _ := json.Marshal(p) // its time was read from JSON
		parts = append(parts, string(document))
	}
	slices.Sort(parts)
	return fmt.Sprint(l.streamID, parts, l.decided)
}

// diffPauses compares the pauses in NATS with copies that were read before.
func (b *Backup) diffPauses(ctx context.Context, copies map[string]*row) (d pauseDifference, err error) {
	now := b.cfg.Mesh.Now()
	l, err := b.listPauses(ctx)
	if err != nil {
		return d, err
	}
	d.digest = l.digest()
	for _, p := range l.inForce {
		document, _ := json.Marshal(p) // its time was read from JSON
		key := pause.prefix + p.Kind + "." + p.Subscription
		if c := copies[key]; c == nil || c.streamID != l.streamID || c.revision == 0 || string(c.document) != string(document) {
			d.stale = append(d.stale, &row{bucket: b.cfg.Mesh.Names.FloorsBucket(), key: key, document: document, streamID: l.streamID, revision: p.Revision, savedAt: now})
		}
		delete(copies, key)
	}
	for _, key := range slices.Sorted(maps.Keys(copies)) {
		c := copies[key]
		var p registry.Pause
		if json.Unmarshal(c.document, &p) != nil {
			return d, fmt.Errorf("backup: the copy %s cannot be read", key)
		}
		sameStore := c.streamID == l.streamID
		storeHadIt := sameStore && c.revision > 0 && c.revision <= l.lastRevision
		if storeHadIt || !p.Until.After(now) || l.decided[p.Subscription].After(c.savedAt) {
			d.ended = append(d.ended, c)
			continue
		}
		d.lost = append(d.lost, p)
		if sameStore && c.revision > 0 {
			d.rolledBack = append(d.rolledBack, c)
		}
	}
	return d, nil
}

func (b *Backup) syncPauses(ctx context.Context) (lost []registry.Pause, err error) {
	b.syncingPauses.Lock() // or a slow sync could copy a pause that a later one has seen end
	defer b.syncingPauses.Unlock()
	b.syncedPauses.Store(nil)
	copies, err := b.pauseCopies(ctx)
	if err != nil {
		return nil, err
	}
	d, err := b.diffPauses(ctx, copies)
	if err != nil {
		return nil, err
	}
	for _, r := range d.stale {
		err = errors.Join(err, b.upsert(ctx, r))
	}
	// Another admin server may have replaced a copy meanwhile.
	const unchanged = ` where bucket = $1 and key = $2 and saved_at = $3`
	for _, r := range d.ended {
		err = errors.Join(err, b.exec(ctx, `delete from {{schema}}.admin_backup`+unchanged, r.bucket, r.key, r.savedAt))
	}
	for _, r := range d.rolledBack { // they must stay lost when the stream reuses their revisions
		err = errors.Join(err, b.exec(ctx, `update {{schema}}.admin_backup set revision = 0`+unchanged, r.bucket, r.key, r.savedAt))
	}
	if err == nil {
		b.syncedPauses.Store(&d.digest)
	}
	return d.lost, err
}

// pausesAreSynced asks only NATS, so that an idle admin server leaves Postgres alone.
func (b *Backup) pausesAreSynced(ctx context.Context) bool {
	synced := b.syncedPauses.Load()
	if synced == nil {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, pauseInterval)
	defer cancel()
	l, err := b.listPauses(ctx)
	return err == nil && l.digest() == *synced
}

// SavePauses brings the copies of all pauses up to date. Call it in the request that paused or resumed a subscriber. It
// returns no error, because [Backup.Run] makes up for a failure.
func (b *Backup) SavePauses(ctx context.Context) {
	if b == nil || b.dbFailing.Load() {
		return
	}
	b.syncPausesWithin(ctx, saveTimeout)
}

// runPauses also logs a loss, because the rules that would send its alert may be lost too.
func (b *Backup) runPauses(ctx context.Context) {
	var logged []Pause
	var compared time.Time
	for range retry.NowAndEvery(ctx, pauseInterval) {
		if time.Since(compared) < compareInterval && b.pausesAreSynced(ctx) {
			continue
		}
		compared = time.Now()
		stored, ok := b.syncPausesWithin(ctx, pauseInterval)
		if !ok {
			continue
		}
		lost := pausesOf(stored)
		if len(lost) > len(logged) {
			b.cfg.Logger.Warn().Strs("subscribers", subscribersOf(lost)).Msg("NATS has lost the pauses of subscribers: run jetmesh recover")
		}
		logged = lost
	}
}

func (b *Backup) syncPausesWithin(ctx context.Context, timeout time.Duration) (lost []registry.Pause, ok bool) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	lost, err := b.syncPauses(ctx)
	if err != nil {
		b.cfg.Logger.Debug().Err(err).Msg("cannot copy the pauses to Postgres; retrying later")
	}
	return lost, err == nil
}

func (b *Backup) lostPauses(ctx context.Context) ([]registry.Pause, error) {
	copies, err := b.pauseCopies(ctx)
	if len(copies) == 0 {
		return nil, err
	}
	d, err := b.diffPauses(ctx, copies)
	return d.lost, err
}

// LostPauses lists the unexpired pauses that only Postgres still has. It changes nothing, and needs no stream.
func (b *Backup) LostPauses(ctx context.Context) ([]Pause, error) {
	if b == nil {
		return nil, nil
	}
	lost, err := b.lostPauses(ctx)
	return pausesOf(lost), err
}

// Unpaused names the subscribers of [Backup.LostPauses].
func (b *Backup) Unpaused(ctx context.Context) (subscribers []string, err error) {
	lost, err := b.LostPauses(ctx)
	return subscribersOf(lost), err
}

func subscribersOf(pauses []Pause) (names []string) {
	for _, p := range pauses {
		names = append(names, p.Subscriber)
	}
	return names
}

// pausesOf names each subscriber once, in sorted order.
func pausesOf(stored []registry.Pause) (list []Pause) {
	byName := map[string]Pause{}
	for _, p := range stored {
		byName[p.Subscription] = Pause{Subscriber: p.Subscription, Until: p.Until, By: p.By}
	}
	for _, name := range slices.Sorted(maps.Keys(byName)) {
		list = append(list, byName[name])
	}
	return list
}

// RestorePauses sets the lost pauses again, calls rest, and returns the pauses. It is safe to repeat.
//
// If the bucket of checkpoints is missing, it creates that bucket with the settings in t. Create the other streams in
// rest, so that no subscriber starts before it has its pause. Restore the webhook endpoints there too.
func (b *Backup) RestorePauses(ctx context.Context, t mesh.Topology, rest func() error) ([]Pause, error) {
	lost, err := b.lostPauses(ctx)
	if err != nil {
		return nil, err
	}
	if len(lost) == 0 {
		return nil, rest()
	}
	if err := engine.Of(b.cfg.Mesh).Topology.CreateCheckpoints(ctx, t); err != nil {
		return nil, err
	}
	set := func() error {
		for _, p := range lost {
			if err := b.registry().RestorePause(ctx, p); err != nil {
				return fmt.Errorf("backup: restore the pause of %s: %w", p.Subscription, err)
			}
		}
		_, err := b.syncPauses(ctx)
		return err
	}
	if err := set(); err != nil {
		return nil, err
	}
	if err := rest(); err != nil {
		return nil, err
	}
	// An admin server removes the pause of a webhook endpoint that it finds missing.
	return pausesOf(lost), set()
}
