package topology

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/engine/bus"
	"jetmesh/internal/engine/check"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/natsx/natsconn"
	"jetmesh/internal/natsx/natsrights"
	"jetmesh/mesh"
)

// EnsureTopology verifies that streams and buckets have the configuration that a relay needs,
// ignoring their sizes, and creates missing ones if [mesh.Config].CreateStreams is set.
func (m *Manager) EnsureTopology(ctx context.Context) error {
	return m.compareLimitsAfter(ctx, m.ensureTopology(ctx))
}

// compareLimitsAfter returns err. Without one the buckets exist, and it compares the limits of hub and leaf node.
func (m *Manager) compareLimitsAfter(ctx context.Context, err error) error {
	if err == nil {
		m.bus.CompareLimits(ctx)
	}
	return err
}

func (m *Manager) ensureTopology(ctx context.Context) error {
	err := m.verifyForWork(ctx, mesh.Topology{})
	if missing := (*meshtype.TopologyError)(nil); m.createStreams && errors.As(err, &missing) && missing.Missing {
		var states []meshtype.StreamState
		states, err = m.applyStreams(ctx, m.configured, m.bus.RoleOr(mesh.RoleRelay))
		if !bus.Unreachable(err) && slices.ContainsFunc(states, func(s meshtype.StreamState) bool { return s.State == meshtype.StreamDiffers }) {
			// Another process may have just created the streams with other sizes, so ignore sizes.
			return m.verifyForWork(ctx, mesh.Topology{})
		}
	}
	return err
}

// VerifyAtStartup verifies the streams, including any configured sizes. It creates missing streams if CreateStreams is
// set.
func (m *Manager) VerifyAtStartup(ctx context.Context) error {
	if m.createStreams {
		_, err := m.applyStreams(ctx, m.configured, m.bus.RoleOr(mesh.RoleHandler))
		return err
	}
	return m.compareLimitsAfter(ctx, m.verifyForWork(ctx, m.configured))
}

// ApplyTopology creates missing streams and buckets and verifies the existing ones. It reports all differences at once,
// each as a [meshtype.TopologyError]. Many processes may call it at once. It waits up to 30 seconds for a cluster to form
// or elect a leader.
//
// In the admin role it also sets a stream's unset consumer limit, and upgrades what an old release has stored. It
// refuses that upgrade while handlers of such a release run.
func (m *Manager) ApplyTopology(ctx context.Context, t mesh.Topology) error {
	_, err := m.Apply(ctx, t)
	return err
}

// Apply is ApplyTopology with a result for each stream. The list is empty if it failed before the
// first stream, as on a server without JetStream.
func (m *Manager) Apply(ctx context.Context, t mesh.Topology) ([]meshtype.StreamState, error) {
	return m.applyStreams(ctx, t, m.bus.RoleOr(mesh.RoleAdmin))
}

func (m *Manager) applyStreams(ctx context.Context, t mesh.Topology, r mesh.Role) ([]meshtype.StreamState, error) {
	created := map[string]bool{} // the streams that this call created, kept across retries
	var states []meshtype.StreamState
	for {
		before := len(created)
		err := m.bus.AwaitCluster(ctx, func() (err error) {
			states, err = m.applyTopology(ctx, t, r, created)
			return err
		})
		// While a server is down, each new stream may need an election of several seconds. So progress earns more time.
		if !bus.Unreachable(err) || len(created) == before || ctx.Err() != nil {
			return states, m.compareLimitsAfter(ctx, err)
		}
	}
}

func (m *Manager) applyTopology(ctx context.Context, t mesh.Topology, r mesh.Role, created map[string]bool) ([]meshtype.StreamState, error) {
	if err := m.checkTopology(ctx, t); err != nil {
		return nil, err
	}
	var upgrade Upgrade
	if r == mesh.RoleAdmin {
		var err error
		if upgrade, err = m.PlanUpgrade(ctx); err != nil {
			return nil, err
		}
		if err := upgrade.Refusal(); err != nil {
			return nil, err
		}
	}
	full := map[string]jetstream.StreamConfig{}
	for _, cfg := range requiredStreams(m.sizesToCreate(ctx, t), m.bus.Names) {
		full[cfg.Name] = cfg
	}
	var states []meshtype.StreamState
	var errs []error
	var refusal error
	mayCreate := sync.OnceValue(func() bool {
		refusal = confirmed(ctx, m.checkNotElsewhere)
		if refusal == nil {
			refusal = confirmed(ctx, func(ctx context.Context) error { return m.checkRoom(ctx, t) })
		}
		return refusal == nil
	})
	for _, want := range m.streamsOfUser(ctx, t) {
		if m.takesWhatIsLeft(want) && slices.ContainsFunc(errs, bus.HasNoStorage) {
			continue // it would stay small after the operator has made room
		}
		st := meshtype.StreamState{Stream: want.Name, State: meshtype.StreamExists}
		st.Note, st.Err = m.applyStream(ctx, t, r, want, full[want.Name], created, mayCreate)
		if refusal != nil {
			return nil, refusal
		}
		switch differs, ok := errors.AsType[*meshtype.TopologyError](st.Err); {
		case ok && !differs.Missing:
			st.State = meshtype.StreamDiffers
		case st.Err != nil:
			st.State = meshtype.StreamFailed
		case created[want.Name]:
			st.State = meshtype.StreamCreated
		}
		states = append(states, st)
		errs = append(errs, st.Err)
	}
	if upgrade.From < upgrade.To && !slices.ContainsFunc(states, func(s meshtype.StreamState) bool { return s.State == meshtype.StreamFailed }) {
		errs = append(errs, m.upgrade(ctx))
	}
	return states, joinMissing(errs)
}

// applyStream creates a missing stream from full, which includes the defaults, if mayCreate agrees. It compares the
// stream with want.
func (m *Manager) applyStream(ctx context.Context, t mesh.Topology, r mesh.Role, want, full jetstream.StreamConfig,
	created map[string]bool, mayCreate func() bool) (note string, err error) {
	s, err := m.bus.JS.Stream(ctx, want.Name)
	if m.worksWithout(r, want.Name, err) {
		return "is offline", nil
	}
	if errors.Is(err, jetstream.ErrStreamNotFound) && mayCreate() {
		s, err = m.createStream(ctx, t, want, full)
		if err == nil || errors.Is(err, context.DeadlineExceeded) { // without an answer, it appears once it has a leader
			created[want.Name] = true
		}
		if errors.Is(err, jetstream.ErrStreamNameAlreadyInUse) {
			s, err = m.bus.JS.Stream(ctx, want.Name)
		}
	}
	if denied := (*mesh.PermissionError)(nil); errors.As(err, &denied) && natsrights.Plain(denied.Subject) == jetstream.DefaultAPIPrefix+"STREAM.CREATE."+want.Name {
		return "", &meshtype.TopologyError{Stream: want.Name, Missing: true, Fields: []string{"it does not exist"}, Denied: denied}
	}
	if err != nil {
		return "", fmt.Errorf("mesh: create stream %s: %w", want.Name, bus.ExplainPlacement(err))
	}
	got := s.CachedInfo().Config
	if full.MaxBytes > 0 && got.MaxBytes <= 0 {
		note = fmt.Sprintf("has no size limit, and none was set; %d bytes are enough", full.MaxBytes)
	}
	err = m.compareOwnStream(want, got)
	if err == nil && r == mesh.RoleAdmin && got.MaxConsumers <= 0 && want.Name != m.bus.Names.AuditStream() { // no role may change the audit log
		err = m.allowConsumers(ctx, want.Name)
	}
	if t.Replicas != 0 && got.Replicas > t.Replicas {
		note = fmt.Sprintf("keeps its %d replicas; `jetmesh topology apply --change --replicas %d` lowers the number", got.Replicas, t.Replicas)
	}
	if err == nil && r == mesh.RoleAdmin && got.Replicas == t.Replicas {
		err = m.storeGivenReplicas(ctx, got, t.Replicas)
	}
	return note, err
}

// VerifyTopology reports missing or differing streams, and changes nothing.
func (m *Manager) VerifyTopology(ctx context.Context, t mesh.Topology) error {
	return m.verify(ctx, t, m.streamsOfUser(ctx, t), func(string, error) bool { return false })
}

// verifyForWork is [Manager.VerifyTopology] for a process that is about to work.
func (m *Manager) verifyForWork(ctx context.Context, t mesh.Topology) error {
	return m.verify(ctx, t, m.streamsOfRole(t), func(stream string, err error) bool {
		return m.worksWithout(m.bus.RoleOr(mesh.RoleHandler), stream, err)
	})
}

func (m *Manager) verify(ctx context.Context, t mesh.Topology, all []jetstream.StreamConfig, ignore func(stream string, err error) bool) error {
	if err := m.checkTopology(ctx, t); err != nil {
		return err
	}
	errs := make([]error, len(all))
	_ = bus.EachTogether(len(all), func(i int) error {
		switch s, err := m.bus.JS.Stream(ctx, all[i].Name); {
		case errors.Is(err, jetstream.ErrStreamNotFound):
			errs[i] = &meshtype.TopologyError{Stream: all[i].Name, Missing: true, Fields: []string{"it does not exist"}}
		case ignore(all[i].Name, err):
		case err != nil:
			errs[i] = fmt.Errorf("mesh: look up stream %s: %w", all[i].Name, err)
		default:
			errs[i] = m.compareOwnStream(all[i], s.CachedInfo().Config)
		}
		return nil
	})
	return m.explainMissing(ctx, errs)
}

// CheckStreams returns an error unless the mesh's streams can store messages now: a [*meshtype.TopologyError] that
// names the missing ones, or the reason why JetStream is unavailable. It compares no settings. A stream that this user
// may not look up counts as usable.
func (m *Manager) CheckStreams(ctx context.Context) error {
	all := m.streamsOfRole(mesh.Topology{})
	missing := make([]error, len(all))
	streams := func() error {
		return bus.EachTogether(len(all), func(i int) error {
			switch info, err := m.bus.JS.ReplicaState(ctx, all[i].Name); {
			case errors.Is(err, jetstream.ErrStreamNotFound):
				missing[i] = &meshtype.TopologyError{Stream: all[i].Name, Missing: true, Fields: []string{"it does not exist"}}
			case errors.Is(err, nats.ErrPermissionViolation), m.worksWithout(m.bus.RoleOr(mesh.RoleHandler), all[i].Name, err):
			case err != nil:
				return fmt.Errorf("mesh: look up stream %s: %w", all[i].Name, err)
			case !natsconn.HasQuorum(info):
				return fmt.Errorf("mesh: stream %s has no leader with a majority of its replicas", all[i].Name)
			}
			return nil
		})
	}
	cluster := func() error { // single-replica streams answer without a cluster leader, but relays cannot list durables
		if !m.bus.MayBeClustered() {
			return nil
		}
		if _, err := m.bus.JS.AccountInfo(ctx); bus.Unreachable(err) {
			return fmt.Errorf("mesh: %w", bus.ErrNoLeader)
		}
		return nil
	}
	err := bus.Together(cluster, streams)
	return cmp.Or(m.explainMissing(ctx, missing), err)
}

// checkTopology checks the server and the settings, before any stream is looked up.
func (m *Manager) checkTopology(ctx context.Context, t mesh.Topology) error {
	if err := m.CheckServer(ctx); err != nil {
		return err
	}
	if r := t.Replicas; r != 0 && r != 1 && r != 3 {
		return check.Errorf("replicas", "must be 1 or 3, not %d", r)
	}
	if t.WebhookQueueDepth < 0 || t.WebhookQueueDepth == 1 {
		return check.Errorf("webhookQueueDepth", "must be at least 2, not %d", t.WebhookQueueDepth)
	}
	return nil
}

// missingStreams is one message about several streams that do not exist.
type missingStreams []*meshtype.TopologyError

func (e missingStreams) Error() string {
	names := make([]string, len(e))
	for i, missing := range e {
		names[i] = missing.Stream
	}
	denied := ""
	if e[0].Denied != nil {
		denied = ", and this user may not create them"
	}
	return fmt.Sprintf("mesh: %d streams do not exist%s: run `jetmesh topology apply` as the admin user (%s)", len(e), denied, strings.Join(names, ", "))
}

func (e missingStreams) Unwrap() []error {
	errs := make([]error, len(e))
	for i, missing := range e {
		errs[i] = missing
	}
	return errs
}

// joinMissing is like errors.Join, but merges the errors about missing streams into one.
func joinMissing(errs []error) error {
	var missing missingStreams
	var others []error
	for _, err := range errs {
		if e := (*meshtype.TopologyError)(nil); errors.As(err, &e) && e.Missing {
			missing = append(missing, e)
		} else {
			others = append(others, err)
		}
	}
	if len(missing) < 2 {
		return errors.Join(errs...)
	}
	return errors.Join(append(others, missing)...)
}
