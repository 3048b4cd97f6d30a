package topology

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/engine/taps"
	"jetmesh/internal/natsx/kv"
	"jetmesh/internal/natsx/natsconn"
	"jetmesh/internal/natsx/roster"
	"jetmesh/internal/retry"
	"jetmesh/mesh"
)

// versionKey is the entry of a stream's metadata that has the version of what the mesh stores in NATS. Without the
// entry, the version is 0.
const versionKey = "jetmesh.version"

// versionedStream is the stream that has the versionKey.
func (m *Manager) versionedStream() string { return kv.Stream(m.bus.Names.FloorsBucket()) }

func withCurrentVersion(metadata map[string]string) map[string]string {
	all := map[string]string{}
	maps.Copy(all, metadata)
	all[versionKey] = strconv.Itoa(roster.StoreVersion)
	return all
}

// A Conversion converts the taps and webhook endpoints that an old release has stored.
type Conversion interface {
	Pending(context.Context) (Unconverted, error)
	// Run needs all streams. It may be interrupted, and repeated.
	Run(context.Context) error
}

// Unconverted counts what a [Conversion] has left to do.
type Unconverted struct{ Endpoints, Taps int }

// An Upgrade is what applying the topology would do to the data that NATS has stored.
type Upgrade struct {
	From, To int      // versions; both are 0 if there is nothing to upgrade
	Running  []string // the subscribers whose processes must stop first, sorted
}

// Refusal returns an error if processes must stop first.
func (u Upgrade) Refusal() error {
	if len(u.Running) == 0 {
		return nil
	}
	return fmt.Errorf("mesh: an old release still runs the handlers of %s: stop the relays and handlers, back up, and then upgrade", u.ListRunning())
}

// ListRunning names the first ten of Running.
func (u Upgrade) ListRunning() string {
	const most = 10
	if len(u.Running) > most {
		return fmt.Sprintf("%s and %d more", strings.Join(u.Running[:most], ", "), len(u.Running)-most)
	}
	return strings.Join(u.Running, ", ")
}

// PlanStreams returns the streams that applying t would create, and those that it would report as differing.
func (m *Manager) PlanStreams(ctx context.Context, t mesh.Topology) (missing []string, differing []*meshtype.TopologyError, err error) {
	if err := m.checkTopology(ctx, t); err != nil {
		return nil, nil, err
	}
	for _, want := range m.streamsOfUser(ctx, t) {
		s, err := m.bus.JS.Stream(ctx, want.Name)
		if errors.Is(err, jetstream.ErrStreamNotFound) {
			missing = append(missing, want.Name)
			continue
		}
		if err != nil {
			return nil, nil, fmt.Errorf("mesh: look up stream %s: %w", want.Name, err)
		}
		if differs, ok := errors.AsType[*meshtype.TopologyError](m.compareOwnStream(want, s.CachedInfo().Config)); ok {
			differing = append(differing, differs)
		}
	}
	return missing, differing, nil
}

// storedVersion returns the version of the stored data, and the metadata that has it. A new mesh has this release's.
func (m *Manager) storedVersion(ctx context.Context) (version int, metadata map[string]string, err error) {
	stream, err := m.bus.JS.Stream(ctx, m.versionedStream())
	if errors.Is(err, jetstream.ErrStreamNotFound) {
		return roster.StoreVersion, nil, nil
	}
	if err != nil {
		return 0, nil, fmt.Errorf("mesh: look up stream %s: %w", m.versionedStream(), err)
	}
	metadata = stream.CachedInfo().Config.Metadata
	version, _ = strconv.Atoi(metadata[versionKey])
	return version, metadata, nil
}

// PlanUpgrade returns the upgrade that applying the topology would make.
func (m *Manager) PlanUpgrade(ctx context.Context) (Upgrade, error) {
	from, _, err := m.storedVersion(ctx)
	if err != nil || from >= roster.StoreVersion {
		return Upgrade{}, err
	}
	running, err := m.runByOldRelease(ctx)
	return Upgrade{From: from, To: roster.StoreVersion, Running: running}, err
}

// Unconverted counts the taps and webhook endpoints that the upgrade converts.
func (m *Manager) Unconverted(ctx context.Context) (Unconverted, error) {
	from, _, err := m.storedVersion(ctx)
	if err != nil || from >= roster.StoreVersion {
		return Unconverted{}, err
	}
	return m.Conversion.Pending(ctx)
}

// upgrade brings the stored data to this release's version. Every way to apply the topology as an admin passes here, so
// a conversion belongs here too, and must be repeatable. Afterwards, no process that starts late holds up an admin.
func (m *Manager) upgrade(ctx context.Context) error {
	from, metadata, err := m.storedVersion(ctx)
	if err != nil || from >= roster.StoreVersion {
		return err
	}
	if err := m.Conversion.Run(ctx); err != nil {
		return err
	}
	err = m.bus.JS.SetStreamFields(ctx, m.versionedStream(), map[string]any{"metadata": withCurrentVersion(metadata)})
	// An account that requires sizes refuses every change of a stream that has none, until --change gives it one.
	if _, sizeless := natsconn.RefusedWith(err, codeMaxBytesRequired); err != nil && !sizeless {
		return fmt.Errorf("mesh: store the version of stream %s: %w", m.versionedStream(), err)
	}
	return nil
}

// runByOldRelease returns the subscriptions that processes of an old release run. A killed process stays in the roster
// for minutes. So a subscription counts only if NATS sees it ask for messages or take some, or if the process has just
// reported long calls.
func (m *Manager) runByOldRelease(ctx context.Context) ([]string, error) {
	now := m.bus.Now()
	processes, err := roster.List(ctx, kv.Open(m.bus.JS, m.bus.Names.FloorsBucket()), now)
	if err != nil {
		return nil, fmt.Errorf("mesh: list the running processes: %w", err)
	}
	isBusy := map[string]bool{} // has each subscription of such a process
	for _, p := range processes {
		if p.StoreVersion >= roster.StoreVersion || now.Sub(p.SeenAt) > roster.GoneAfter {
			continue
		}
		for _, s := range p.Subscriptions {
			hasLongCalls := slices.ContainsFunc(p.Busy, func(b roster.Busy) bool { return b.Subscription == s.Name })
			isBusy[s.Name] = isBusy[s.Name] || hasLongCalls && now.Sub(p.SeenAt) <= roster.HungReportTTL
		}
	}
	if len(isBusy) == 0 {
		return nil, nil
	}

	before, err := m.durablesByName(ctx)
	if err != nil {
		return nil, err
	}
	if err := retry.Sleep(ctx, time.Second); err != nil {
		return nil, err
	}
	after, err := m.durablesByName(ctx)
	if err != nil {
		return nil, err
	}
	isRead := func(durable string) bool {
		was, is := before[durable], after[durable]
		return was != nil && is != nil && (is.NumWaiting > 0 || is.Delivered.Consumer != was.Delivered.Consumer)
	}
	return slices.DeleteFunc(slices.Sorted(maps.Keys(isBusy)), func(name string) bool {
		return !isBusy[name] && !isRead(m.bus.Names.OwnerDurable(name)) && !isRead(taps.FormerDurable(name))
	}), nil
}

func (m *Manager) durablesByName(ctx context.Context) (map[string]*jetstream.ConsumerInfo, error) {
	infos, _, err := m.bus.JS.Durables(ctx, m.bus.Names.EventsStream())
	if errors.Is(err, jetstream.ErrStreamNotFound) {
		return nil, nil
	}
	byName := map[string]*jetstream.ConsumerInfo{}
	for _, info := range infos {
		byName[info.Name] = info
	}
	return byName, err
}
