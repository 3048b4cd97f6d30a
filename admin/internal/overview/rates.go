package overview

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/rs/zerolog"

	"jetmesh/admin/client"
	"jetmesh/admin/internal/bucket"
	"jetmesh/admin/internal/handler"
	"jetmesh/admin/internal/snapshot"
	"jetmesh/internal/diagnose/subview"
	"jetmesh/internal/natsx/roster"
	"jetmesh/internal/natsx/streamread"
)

const (
	rateKey        = "rate."    // key prefix in the bucket; the minute since 1970 follows
	writtenKey     = "written." // key prefix in the bucket; <minute>.<outbox id> follows
	rateTTL        = 6 * time.Hour
	maxRateMinutes = int(rateTTL / time.Minute)
)

// rates holds the subscriptions' counts for each minute of the last six hours. The first admin server to reach a minute
// stores it, and all servers cache it. Each outbox also stores the seq of its last event.
type rates struct {
	deps *handler.Deps
	log  zerolog.Logger

	mu         sync.Mutex
	minutes    map[int64]minuteCounters
	lastSeq    map[int64]map[string]int64 // seq of the last event, by minute and outbox id
	lastMinute int64                      // the last minute that this server stored or found stored
	handled    *handledMeter
}

// A minuteCounters holds the counters' values at the end of one minute.
type minuteCounters struct {
	Outbox  string                          `json:"outbox"`  // source id of the outbox that Written refers to
	Written int64                           `json:"written"` // seq of that outbox's last event
	Subs    map[string]subscriptionCounters `json:"subs"`
	// Handled counts each subscription's events in this minute. It is nil if the server had just started, and the minute
	// is then not listed.
	Handled map[string]int64 `json:"handled"`
	// RunSeconds has the mean run time of the subscriptions that had runs. It may be missing.
	RunSeconds map[string]float32 `json:"runSeconds,omitempty"`
}

// subscriptionCounters holds an unused number, a subscription's failed events, and its pending messages.
type subscriptionCounters [3]int64

func newRates(d *handler.Deps, log zerolog.Logger) *rates {
	return &rates{deps: d, log: log, handled: newHandledMeter(), minutes: map[int64]minuteCounters{}, lastSeq: map[int64]map[string]int64{}}
}

// record stores the minute that has just ended, unless another server has already done so.
func (r *rates) record(ctx context.Context, snap *snapshot.Snapshot) {
	at := snap.At.Unix() / 60
	if at == r.lastMinute || !snap.IsCurrent(snapshot.PostgresServer, snapshot.NATSServer) {
		return
	}
	m := minuteCounters{Outbox: snap.Relay.Source, Written: snap.LastSeq, Subs: map[string]subscriptionCounters{}, RunSeconds: map[string]float32{}}
	ctx, cancel := context.WithTimeout(ctx, snapshot.QueryTimeout)
	defer cancel()
	if _, err := r.deps.Bucket.Put(ctx, fmt.Sprintf("%s%d.%s", writtenKey, at, snap.OwnID.Current()), strconv.AppendInt(nil, m.Written, 10), 0, rateTTL); err != nil {
		r.log.Debug().Err(err).Msg("a minute's last event was not stored; another server may have stored it")
	}
	m.Handled = r.handled.read(at)
	failing, running := r.deps.Failures.Parked(), bySubscription(snap.Processes)
	for i := range snap.Subscriptions {
		if sub := &snap.Subscriptions[i]; sub.Durable != nil {
			m.Subs[sub.Name] = subscriptionCounters{0, int64(failing[sub.Name]), int64(sub.Durable.Undelivered())}
			if pace := subview.PaceOf(sub.Name, running[sub.Name], r.deps.Mesh.Now()); pace != nil && pace.RunSeconds > 0 {
				m.RunSeconds[sub.Name] = float32(pace.RunSeconds)
			}
		}
	}
	data, err := json.Marshal(m)
	if err == nil {
		_, err = r.deps.Bucket.Put(ctx, rateKey+strconv.FormatInt(at, 10), data, 0, rateTTL)
	}
	if err != nil {
		r.log.Debug().Err(err).Msg("a minute's rates were not stored; another server may have stored them")
	}
	r.lastMinute = at
}

// bySubscription gives each subscription its processes, with only its own entry, so that none searches those of all.
func bySubscription(processes []roster.Process) map[string][]roster.Process {
	by := map[string][]roster.Process{}
	for _, p := range processes {
		for i, sub := range p.Subscriptions {
			by[sub.Name] = append(by[sub.Name], roster.Process{SeenAt: p.SeenAt, Subscriptions: p.Subscriptions[i : i+1]})
		}
	}
	return by
}

// run caches the stored rates, and counts the handled events, until ctx ends.
func (r *rates) run(ctx context.Context) error {
	follower := streamread.Follower{OnError: func(err error) { r.log.Debug().Err(err).Msg("follow the rates") }}
	var following sync.WaitGroup
	defer following.Wait()
	following.Go(func() { r.handled.follow(ctx, r.deps.Mesh, follower) })
	following.Go(func() { r.deps.Bucket.Follow(ctx, writtenKey+">", r.applyLastSeq, follower) })
	r.deps.Bucket.Follow(ctx, rateKey+"*", func(key string, data []byte) {
		at, err := strconv.ParseInt(strings.TrimPrefix(key, rateKey), 10, 64)
		var m minuteCounters
		if err != nil || data == nil || json.Unmarshal(data, &m) != nil {
			return
		}
		r.mu.Lock()
		defer r.mu.Unlock()
		r.minutes[at] = m
		maps.DeleteFunc(r.minutes, func(old int64, _ minuteCounters) bool { return old <= at-int64(maxRateMinutes) })
	}, follower)
	return nil
}

func (r *rates) applyLastSeq(key string, data []byte) {
	text, outbox, _ := strings.Cut(strings.TrimPrefix(key, writtenKey), ".")
	at, err := strconv.ParseInt(text, 10, 64)
	var seq int64
	if err != nil || json.Unmarshal(data, &seq) != nil {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.lastSeq[at] == nil {
		r.lastSeq[at] = map[string]int64{}
		maps.DeleteFunc(r.lastSeq, func(old int64, _ map[string]int64) bool { return old <= at-int64(maxRateMinutes) })
	}
	r.lastSeq[at][outbox] = seq
}

// writtenIn returns how many events an outbox wrote in a minute, or 0 if that is unknown.
func (r *rates) writtenIn(at int64, own *bucket.OutboxID) int {
	lastSeq := func(at int64) (int64, bool) {
		for _, mark := range own.All() {
			if seq, known := r.lastSeq[at][mark]; known {
				return seq, true
			}
		}
		return r.minutes[at].Written, own.Owns(r.minutes[at].Outbox) // a minute may have the seq only in Written
	}
	from, knownFrom := lastSeq(at - 1)
	to, knownTo := lastSeq(at)
	if !knownFrom || !knownTo {
		return 0
	}
	return int(max(to-from, 0))
}

// earlierRunTime returns a run time to compare today's with: that of the latest minute which is an hour old and had no
// backlog, or else the oldest.
func (r *rates) earlierRunTime(subscription string, now time.Time) (seconds float64, at time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, minute := range slices.Backward(slices.Sorted(maps.Keys(r.minutes))) {
		m, ended := r.minutes[minute], time.Unix(minute*60, 0).UTC()
		if m.RunSeconds[subscription] == 0 || now.Sub(ended) < time.Minute {
			continue
		}
		seconds = float64(m.RunSeconds[subscription])
		at = ended
		if now.Sub(ended) >= time.Hour && m.Subs[subscription][2] == 0 {
			break
		}
	}
	return seconds, at
}

// WithEarlierRunTime adds the recorded run time to the subscription that a handler returns.
func (s *Handlers) WithEarlierRunTime(get func(context.Context, handler.In[handler.None, handler.None]) (handler.Out, error)) func(context.Context, handler.In[handler.None, handler.None]) (handler.Out, error) {
	return func(ctx context.Context, r handler.In[handler.None, handler.None]) (handler.Out, error) {
		out, err := get(ctx, r)
		if sub, ok := out.Body.(client.Subscription); ok && sub.Pace != nil {
			sub.Pace.EarlierRunSeconds, sub.Pace.EarlierAt = s.rates.earlierRunTime(sub.Name, time.Now())
		}
		return out, err
	}
}

// ListRates returns the counts of written, handled, failing and pending events for each minute, oldest first.
func (s *Handlers) ListRates(ctx context.Context, r handler.In[client.ListRatesParams, handler.None]) (handler.Out, error) {
	s.rates.mu.Lock()
	defer s.rates.mu.Unlock()
	own := s.Outbox.Last.Load() // use the cached ids, so that the response needs no database
	list := client.RateList{Items: []client.Rate{}}
	first := time.Now().Unix()/60 - int64(cmp.Or(r.Params.Minutes, 60))
	for _, at := range slices.Sorted(maps.Keys(s.rates.minutes)) {
		now := s.rates.minutes[at]
		if _, follows := s.rates.minutes[at-1]; !follows || now.Handled == nil || at <= first {
			continue
		}
		rate := client.Rate{At: time.Unix(at*60, 0).UTC()}
		if r.Params.Subscription == "" && own != nil {
			rate.Written = s.rates.writtenIn(at, own)
		}
		for name, c := range now.Subs {
			if r.Params.Subscription != "" && r.Params.Subscription != name {
				continue
			}
			rate.Failing += int(c[1])
			rate.Lag += int(c[2])
			rate.Handled += int(now.Handled[name])
		}
		list.Items = append(list.Items, rate)
	}
	return handler.Out{Body: list}, nil
}
