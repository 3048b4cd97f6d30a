package webhook

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"strings"
	"time"

	"jetmesh/internal/engine"
	"jetmesh/internal/natsx/floors"
	"jetmesh/internal/natsx/kv"
	"jetmesh/internal/natsx/streamread"
	"jetmesh/mesh"
)

// A State is an endpoint's runtime state, as opposed to its settings. The processes of a mesh share it.
type State struct {
	Disabled     bool      `json:"disabled,omitempty"` // events for a disabled endpoint wait
	Reason       string    `json:"reason,omitempty"`   // why the endpoint was disabled or enabled
	WorkedAt     time.Time `json:"workedAt,omitzero"`  // time of the latest success that ended a stored run of failures
	ChangedBy    string    `json:"changedBy,omitempty"`
	ChangedAt    time.Time `json:"changedAt,omitzero"`    // when the endpoint was disabled or enabled
	FailingSince time.Time `json:"failingSince,omitzero"` // every request has failed since then; zero if the endpoint is healthy
	PausedUntil  time.Time `json:"pausedUntil,omitzero"`  // end of the pause that the receiver asked for with Retry-After
	ByTenant     bool      `json:"byTenant,omitempty"`    // ChangedBy is the endpoint's tenant

	// FailedFor is how long requests have failed between FailingSince and CountedAt. Time without requests is left out.
	FailedFor time.Duration `json:"failedForNs,omitempty"`
	CountedAt time.Time     `json:"countedAt,omitzero"` // when FailedFor was last updated; zero means FailingSince

	// LostSince says that events from this time may have been purged before they were sent. An admin server sets it when it
	// refills the endpoint. Only [States.Enable] of an enabled endpoint clears it.
	LostSince time.Time `json:"lostSince,omitzero"`
	// PurgeAt is when the outbox with the id PurgedBy begins to purge events that still wait. Its admin server sets both
	// in the last quarter of the retention, and clears them.
	PurgeAt  time.Time `json:"purgeAt,omitzero"`
	PurgedBy string    `json:"purgedBy,omitempty"`

	Unsent Unsent `json:"unsent,omitzero"`
}

func (st *State) disabledByOperator() bool {
	return st.Disabled && !st.ByTenant && st.ChangedBy != ChangedBySelf
}

// replace changes the state to next, but keeps the reports of missed events.
func (st *State) replace(next State) {
	next.LostSince = st.LostSince
	next.PurgeAt, next.PurgedBy = st.PurgeAt, st.PurgedBy
	next.Unsent = st.Unsent
	*st = next
}

// failsSince reports whether the stored run of failures began at or after worked, the caller's latest success. An older
// run is outdated: NATS was unreachable when the success should have been stored.
func (st *State) failsSince(worked time.Time) bool {
	return !st.FailingSince.IsZero() && !st.FailingSince.Before(worked)
}

// succeed records a success that ends a run of failures, and reports whether there was such a run.
func (st *State) succeed(at time.Time) bool {
	if st.FailingSince.IsZero() {
		return false
	}
	st.FailingSince = time.Time{}
	st.FailedFor = 0
	st.CountedAt = time.Time{}
	st.WorkedAt = at.UTC()
	return true
}

// fail records that all requests of a process have failed from since on, and reports whether the state changed. The run
// of failures starts no earlier than another process's success, or the time when an operator enabled the endpoint.
// Nothing is recorded for a disabled endpoint, since that would notify operators again.
func (st *State) fail(since, worked time.Time) bool {
	if st.Disabled || st.failsSince(worked) {
		return false
	}
	for _, later := range []time.Time{st.WorkedAt, st.ChangedAt} {
		if later.After(since) {
			since = later
		}
	}
	st.FailingSince = since.UTC()
	st.FailedFor = 0
	st.CountedAt = time.Time{}
	return true
}

// ChangedBySelf is the value of [State].ChangedBy for an endpoint that was disabled automatically after failures.
const ChangedBySelf = "jetmesh"

// States stores the states of endpoints in the KV bucket mesh-floors, under endpoint.<subscription>.<endpoint>. Reads
// go to the stream's leader, and writes are compare-and-set. Its methods are safe for concurrent use.
type States struct{ m *mesh.Mesh }

// NewStates returns the state store of a mesh. The mesh's connection needs a role that handles events, or the admin
// role.
func NewStates(m *mesh.Mesh) States { return States{m} }

func stateKey(subscription, endpoint string) string {
	return floors.Endpoint.Key(subscription + "." + endpoint)
}

// Get reads the state of an endpoint. The zero State means that the endpoint has never failed. The default endpoint is
// named "default".
func (s States) Get(ctx context.Context, subscription, endpoint string) (State, error) {
	st, _, err := s.get(ctx, subscription, endpoint)
	return st, err
}

func (s States) get(ctx context.Context, subscription, endpoint string) (st State, revision uint64, err error) {
	data, revision, found, err := s.documents().Get(ctx, stateKey(subscription, endpoint))
	if err != nil {
		return st, 0, fmt.Errorf("webhook: read the state of endpoint %s: %w", endpoint, err)
	}
	if found {
		err = json.Unmarshal(data, &st)
	}
	if err != nil {
		return st, 0, fmt.Errorf("webhook: decode the state of endpoint %s: %w", endpoint, err)
	}
	return st, revision, nil
}

// Enable resumes deliveries to an endpoint. by names the operator who requests it. If the endpoint is already enabled,
// Enable clears [State].LostSince and PurgeAt, and accepts what is [Unsent].
func (s States) Enable(ctx context.Context, subscription, endpoint, by, reason string) (State, error) {
	return s.set(ctx, subscription, endpoint, State{Reason: reason, ChangedBy: by})
}

// Disable stops deliveries to an endpoint. Its events wait until [States.Enable] is called.
func (s States) Disable(ctx context.Context, subscription, endpoint, by, reason string) (State, error) {
	return s.set(ctx, subscription, endpoint, State{Disabled: true, Reason: reason, ChangedBy: by})
}

// SetAsTenant enables or disables an endpoint for its tenant. If an operator has disabled it, the state is returned
// unchanged.
func (s States) SetAsTenant(ctx context.Context, subscription, endpoint string, disabled bool, by, reason string) (State, error) {
	return s.set(ctx, subscription, endpoint, State{Disabled: disabled, Reason: reason, ChangedBy: by, ByTenant: true})
}

func (s States) set(ctx context.Context, subscription, endpoint string, to State) (State, error) {
	return s.change(ctx, subscription, endpoint, func(st *State) bool {
		if to.ByTenant && st.disabledByOperator() {
			return false
		}
		overrules := to.disabledByOperator() && !st.disabledByOperator()
		calm := st.FailingSince.IsZero() && !st.PausedUntil.After(s.m.Now())
		reported := !st.LostSince.IsZero() || !st.PurgeAt.IsZero() || st.Unsent != st.Unsent.accepted()
		dismisses := reported && !to.ByTenant && !to.Disabled && !st.Disabled
		if !overrules && !dismisses && st.Disabled == to.Disabled && calm {
			return false
		}
		st.replace(to)
		if dismisses {
			st.LostSince = time.Time{}
			st.PurgeAt, st.PurgedBy = time.Time{}, "" // an outbox that still exists sets them again
			st.Unsent = st.Unsent.accepted()
		}
		st.ChangedAt = s.m.Now().UTC()
		return true
	})
}

// NoteLost moves [State].LostSince back to a time, and reports whether the state changed.
func (s States) NoteLost(ctx context.Context, subscription, endpoint string, since time.Time) (changed bool, err error) {
	_, err = s.change(ctx, subscription, endpoint, func(st *State) bool {
		changed = st.LostSince.IsZero() || since.Before(st.LostSince)
		if changed {
			st.LostSince = since.UTC()
		}
		return changed
	})
	return changed, err
}

// NotePurge sets [State].PurgeAt, unless another outbox purges sooner. A zero time ends the outbox's own warning.
func (s States) NotePurge(ctx context.Context, subscription, endpoint, outbox string, at time.Time) error {
	_, err := s.change(ctx, subscription, endpoint, func(st *State) bool {
		switch {
		case at.IsZero() && st.PurgedBy == outbox:
			st.PurgeAt, st.PurgedBy = time.Time{}, ""
		case !at.IsZero() && (st.PurgeAt.IsZero() || at.Before(st.PurgeAt)):
			st.PurgeAt, st.PurgedBy = at.UTC(), outbox
		default:
			return false
		}
		return true
	})
	return err
}

// change applies fn to the state and stores the result, unless fn returns false. It retries after a conflict.
func (s States) change(ctx context.Context, subscription, endpoint string, fn func(*State) bool) (State, error) {
	for range 10 {
		st, revision, err := s.get(ctx, subscription, endpoint)
		if err != nil || !fn(&st) {
			return st, err
		}
		data, err := json.Marshal(st)
		if err != nil {
			return st, fmt.Errorf("webhook: encode the state of endpoint %s: %w", endpoint, err)
		}
		if _, err = s.documents().Put(ctx, stateKey(subscription, endpoint), data, revision, 0); !errors.Is(err, mesh.ErrConflict) {
			if err != nil {
				err = fmt.Errorf("webhook: store the state of endpoint %s: %w", endpoint, err)
			}
			return st, err
		}
	}
	return State{}, fmt.Errorf("webhook: store the state of endpoint %s: %w", endpoint, mesh.ErrConflict)
}

// A Known is an endpoint together with its stored state.
type Known struct {
	Subscription, Endpoint string
	State
}

// All lists the endpoints that have a state. It needs a connection of the webhook or the admin role.
func (s States) All(ctx context.Context) ([]Known, error) {
	var list []Known
	var broken error
	err := s.documents().All(ctx, floors.Endpoint.Key(">"), func(key string, data []byte, _ uint64) {
		var k Known
		if err := json.Unmarshal(data, &k.State); err != nil {
			broken = fmt.Errorf("webhook: decode the state under %s: %w", key, err)
			return
		}
		k.Subscription, k.Endpoint, _ = strings.Cut(strings.TrimPrefix(key, string(floors.Endpoint)), ".")
		list = append(list, k)
	})
	return list, errors.Join(err, broken)
}

// Watch calls fn once it has read the states, and then whenever a state changes, until ctx ends. It needs the same role
// as [States.All].
func (s States) Watch(ctx context.Context, fn func()) error {
	return s.documents().Watch(ctx, floors.Endpoint.Key(">"), fn)
}

// Follow calls take with every state and every later change, until ctx ends. A removed state arrives as the zero State.
// Follow calls current whenever it has caught up. It needs the same role as [States.All].
func (s States) Follow(ctx context.Context, take func(Known), current func()) {
	bucket := s.bucket()
	known, stale := map[string]bool{}, map[string]bool{}
	emit := func(key string, st State) {
		subscription, endpoint, _ := strings.Cut(key, ".")
		take(Known{subscription, endpoint, st})
	}
	bucket.Source(floors.Endpoint.Key(">")).Follow(ctx, streamread.Follower{
		OnError: func(err error) { s.m.Logger().Debug().Err(err).Msg("cannot watch the states of webhook endpoints") },
		OnBegin: func() { stale = maps.Clone(known) },
		OnMessage: func(msg *streamread.Message) {
			var st State
			key := strings.TrimPrefix(bucket.Key(msg.Subject), string(floors.Endpoint))
			delete(stale, key)
			known[key] = true
			if msg.Deleted() {
				delete(known, key)
			} else if json.Unmarshal(msg.Data, &st) != nil {
				st = State{Disabled: true} // treat an unreadable state as disabled; All and Get report the error
			}
			emit(key, st)
		},
		OnCaughtUp: func(streamread.Moment) {
			for key := range stale { // these states vanished when the bucket was recreated
				delete(known, key)
				emit(key, State{})
			}
			clear(stale)
			current()
		},
	})
}

// Forget removes the state of a deleted endpoint.
func (s States) Forget(ctx context.Context, subscription, endpoint string) error {
	_, revision, err := s.get(ctx, subscription, endpoint)
	if err != nil || revision == 0 {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	// Documents.Put would give the delete marker a TTL, which this bucket does not allow.
	marker := s.bucket().Message(stateKey(subscription, endpoint), nil, revision)
	if _, err = s.m.JetStream().PublishMsg(ctx, marker); err != nil {
		return fmt.Errorf("webhook: remove the state of endpoint %s: %w", endpoint, err)
	}
	return nil
}

func (s States) bucket() *kv.Bucket { return kv.Open(s.m.JetStream(), s.m.Names.FloorsBucket()) }

func (s States) documents() engine.Documents {
	return engine.Documents{Mesh: s.m, Bucket: s.m.Names.FloorsBucket()}
}
