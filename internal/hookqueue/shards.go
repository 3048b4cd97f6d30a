package hookqueue

import (
	"context"
	"hash/crc32"
	"maps"
	"math/bits"
	"slices"
	"time"

	"jetmesh/internal/kv"
)

// Queues are split into shards by their names, and each shard is leased to one process. All leases are in one document, which every process
// rewrites by compare-and-set each shardRenew. A holder starts deliveries for shardTTL after it began a write that succeeded; the others
// drop an entry that has not changed for a second longer. No two clocks are compared.
const (
	shardsKey  = "queues.shards"
	shardCount = 32 // stored: the bits of a shardSet
	shardRenew = time.Second
	shardTTL   = 7 * time.Second
)

type shardSet uint32

func shardOf(queue string) shardSet { return 1 << (crc32.ChecksumIEEE([]byte(queue)) % shardCount) }

// lowest is the set's first n shards.
func (s shardSet) lowest(n int) shardSet {
	for bits.OnesCount32(uint32(s)) > max(n, 0) {
		s &^= 1 << (bits.Len32(uint32(s)) - 1)
	}
	return s
}

// A shardHolder is the entry of one process.
type shardHolder struct {
	Instance string    `json:"instance"`
	Shards   shardSet  `json:"shards"`
	Beat     uint64    `json:"beat"`
	At       time.Time `json:"at"` // by the server's clock, for operators
}

// Runners lists the instances that deliver queues now. ever reports whether any process has done so.
func (s Store) Runners(ctx context.Context) (instances []string, ever bool, err error) {
	if _, err := s.m.Events(ctx); err != nil { // sets the clock
		return nil, false, err
	}
	var holders map[string]shardHolder
	_, ever, err = s.floors.Load(ctx, shardsKey, &holders)
	for _, h := range holders {
		if s.m.Now().Sub(h.At) < 4*shardTTL {
			instances = append(instances, h.Instance)
		}
	}
	return instances, ever, err
}

type shardLease struct {
	Store
	id   string
	beat uint64
	seen map[string]shardBeat // of the other holders
}

type shardBeat struct {
	beat uint64
	at   time.Time // when this process first saw it
}

// renew returns this process's fair share of the shards, as far as they are free. Shards that are busy stay leased beyond that share,
// until their deliveries have ended. A process that is leaving has no share.
func (l *shardLease) renew(ctx context.Context, busy shardSet, leaving bool) (share shardSet, err error) {
	ctx, cancel := context.WithTimeout(ctx, shardTTL/2)
	defer cancel()
	l.beat++
	_, err = kv.Change(ctx, l.floors, shardsKey, func(doc *map[string]shardHolder, _ bool) bool {
		held, holders := (*doc)[l.id].Shards, l.living(*doc)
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
		holders[l.id] = shardHolder{l.m.Instance(), share | held&busy, l.beat, l.m.Now().UTC()}
		if leaving && held&busy == 0 {
			delete(holders, l.id)
		}
		*doc = holders
		return true
	})
	return share, err
}

// living are the other holders whose leases have not run out.
func (l *shardLease) living(doc map[string]shardHolder) map[string]shardHolder {
	holders, seen := map[string]shardHolder{}, map[string]shardBeat{}
	for id, h := range doc {
		if seen[id] = l.seen[id]; seen[id].beat != h.Beat {
			seen[id] = shardBeat{h.Beat, time.Now()}
		}
		if id != l.id && time.Since(seen[id].at) <= shardTTL+time.Second {
			holders[id] = h
		}
	}
	l.seen = seen
	return holders
}
