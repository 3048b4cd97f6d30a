package hookqueue

import (
	"context"
	"errors"
	"hash/crc32"
	"maps"
	"math/bits"
	"slices"
	"time"

	"jetmesh/internal/engine/expiry"
	"jetmesh/internal/natsx/floors"
	"jetmesh/internal/natsx/kv"
)

// Queues are hashed into shards by name, and each shard is leased to one process. One document holds all leases, and
// every process rewrites it by compare-and-set; see [shardLease.renewDelay]. A holder may start deliveries until
// shardTTL after the start of its last successful write. Other processes drop an entry that has not changed for
// shardTTL plus one second. Clocks of different machines are never compared.
const (
	shardCount         = 32 // part of the stored format: the number of bits in a shardSet
	shardRenewInterval = time.Second
	shardTTL           = 7 * time.Second
	maxRenewDelay      = 3 * time.Second
)

type shardSet uint32

func shardOf(queue string) shardSet { return 1 << (crc32.ChecksumIEEE([]byte(queue)) % shardCount) }

// lowest returns the n lowest-numbered shards of the set.
func (s shardSet) lowest(n int) shardSet {
	for bits.OnesCount32(uint32(s)) > max(n, 0) {
		s &^= 1 << (bits.Len32(uint32(s)) - 1)
	}
	return s
}

// A shardHolder is one process's entry in the lease document.
type shardHolder struct {
	Instance string    `json:"instance"`
	Shards   shardSet  `json:"shards"`
	Beat     uint64    `json:"beat"`
	At       time.Time `json:"at"` // time of the last renewal by the server's clock, for operators
}

// Runners lists the instances that currently deliver queues.
func (s Store) Runners(ctx context.Context) (instances []string, err error) {
	if _, err := s.m.Events(ctx); err != nil { // synchronizes s.m.Now with the server's clock
		return nil, err
	}
	var holders map[string]shardHolder
	_, _, err = s.floors.Load(ctx, floors.QueueShards, &holders)
	for _, h := range holders {
		if s.m.Now().Sub(h.At) < 4*shardTTL {
			instances = append(instances, h.Instance)
		}
	}
	return instances, err
}

type shardLease struct {
	Store
	id   string
	beat uint64
	seen map[string]holderHeartbeat // the last heartbeat seen of each holder

	readAt       time.Time     // when the document was last read
	failed       bool          // a NATS request has failed since readAt
	writeLatency time.Duration // duration of the last write
}

type holderHeartbeat struct {
	beat uint64
	at   time.Time // when this process first saw the holder's latest heartbeat
}

// renewDelay returns the pause after a renewal. Two processes conflict if one writes between the other's read and
// write, so when NATS is slow, each process pauses long enough for all the others to renew.
func (l *shardLease) renewDelay() time.Duration {
	return min(max(2*time.Duration(len(l.seen))*l.writeLatency, shardRenewInterval), maxRenewDelay)
}

// renew claims this process's fair share of the shards, as far as they are free, and returns them with the lease's
// deadline. Busy shards beyond that share stay leased until their deliveries end. A process that is leaving gets no
// share.
func (l *shardLease) renew(ctx context.Context, busy shardSet, leaving bool) (share shardSet, ends expiry.Deadline, err error) {
	for began := time.Now(); ; {
		share, ends, err = l.tryRenew(ctx, busy, leaving)
		if !errors.Is(err, kv.ErrConflict) {
			l.failed = err != nil
			return share, ends, err
		}
		if time.Since(began) > shardTTL {
			return 0, ends, err
		}
	}
}

func (l *shardLease) tryRenew(ctx context.Context, busy shardSet, leaving bool) (share shardSet, ends expiry.Deadline, err error) {
	ctx, cancel := context.WithTimeout(ctx, shardTTL/2)
	defer cancel()
	var doc map[string]shardHolder
	revision, _, err := l.floors.Load(ctx, floors.QueueShards, &doc)
	if err != nil {
		return 0, ends, err
	}
	held, holders := doc[l.id].Shards, l.liveHolders(doc)
	free := ^held
	for _, h := range holders {
		free &^= h.Shards
	}
	holders[l.id] = shardHolder{}
	fair := shardCount / len(holders)
	if slices.Index(slices.Sorted(maps.Keys(holders)), l.id) < shardCount%len(holders) {
		fair++
	}
	if leaving {
		fair = 0
	}
	share = held.lowest(fair) | free.lowest(fair-bits.OnesCount32(uint32(held)))
	l.beat++
	holders[l.id] = shardHolder{l.m.Instance(), share | held&busy, l.beat, l.m.Now().UTC()}
	if leaving && held&busy == 0 {
		delete(holders, l.id)
	}
	asked := time.Now()
	err = l.floors.Save(ctx, floors.QueueShards, holders, revision)
	l.writeLatency = time.Since(asked)
	return share, expiry.After(asked, shardTTL), err
}

// liveHolders returns the other holders whose leases have not expired. Time spent in a NATS outage does not count: the
// others could not renew either, and their webhook requests may still be running.
func (l *shardLease) liveHolders(doc map[string]shardHolder) map[string]shardHolder {
	if l.failed {
		for id, b := range l.seen {
			l.seen[id] = holderHeartbeat{b.beat, b.at.Add(time.Since(l.readAt))}
		}
	}
	l.readAt = time.Now()
	l.failed = false
	holders, seen := map[string]shardHolder{}, map[string]holderHeartbeat{}
	for id, h := range doc {
		seen[id] = l.seen[id]
		if seen[id].beat != h.Beat {
			seen[id] = holderHeartbeat{h.Beat, time.Now()}
		}
		if id != l.id && time.Since(seen[id].at) <= shardTTL+time.Second {
			holders[id] = h
		}
	}
	l.seen = seen
	return holders
}
