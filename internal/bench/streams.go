package bench

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/devserver/freeport"
	"jetmesh/internal/devserver/natsd"
	"jetmesh/internal/devserver/natsroles"
	"jetmesh/internal/engine"
	"jetmesh/mesh"
)

// startNATS starts a NATS server as a child process with an empty store, and connects to it.
func (b *bench) startNATS(ctx context.Context, dir string) error {
	names, err := mesh.NewNames("") // nats.conf uses the default prefix
	if err != nil {
		return err
	}
	// Drop the users: no role has the permissions that the raw loops need.
	text := natsd.Define(b.NATSConf, natsroles.NewPasswords(names))
	conf := filepath.Join(dir, "nats.conf")
	if err := os.WriteFile(conf, text, 0o600); err != nil {
		return err
	}
	args := []string{"nats-server", "-store", filepath.Join(dir, "jetstream"), "-config", conf, "-open", "-port", strconv.Itoa(freeport.Take())}
	b.nats, err = natsd.StartChild(ctx, b.Executable, args, nil)
	if err != nil {
		return err
	}
	b.closers = append(b.closers, b.nats.Stop)
	if b.nc, err = mesh.Connect(b.nats.URL()); err != nil {
		return err
	}
	b.closers = append(b.closers, func() error { b.nc.Close(); return nil })
	if b.mesh, err = mesh.New(b.nc, mesh.Config{Prefix: b.Prefix, Logger: b.Logger}); err != nil {
		return err
	}
	b.js = b.mesh.JetStream()
	b.result.NATSVersion = b.nc.ConnectedServerVersion()
	if b.result.NATSSyncInterval, err = syncInterval(text); err != nil {
		return err
	}
	b.logf("NATS %s, a process of its own: sync_interval %s", b.result.NATSVersion, b.result.NATSSyncInterval)
	return nil
}

// syncInterval returns how often a server with this configuration flushes to disk. A running server does not report
// that, so it creates a server without starting it, which fills in the defaults.
func syncInterval(conf []byte) (string, error) {
	opts := &server.Options{}
	if err := opts.ProcessConfigString(string(conf)); err != nil {
		return "", fmt.Errorf("NATS configuration: %w", err)
	}
	opts.NoSigs, opts.NoLog = true, true
	s, err := server.NewServer(opts)
	if err != nil {
		return "", fmt.Errorf("NATS configuration: %w", err)
	}
	s.Shutdown()
	if opts.SyncAlways {
		return "always", nil
	}
	return opts.SyncInterval.String(), nil
}

// resetStreams deletes all streams with their durables, and recreates the mesh's streams.
func (b *bench) resetStreams(ctx context.Context) error {
	var names []string
	list := b.js.StreamNames(ctx)
	for name := range list.Name() { // the listing's timeout includes this loop
		names = append(names, name)
	}
	if err := list.Err(); err != nil {
		return fmt.Errorf("list streams: %w", err)
	}
	for _, name := range names {
		if err := b.js.DeleteStream(ctx, name); err != nil {
			return fmt.Errorf("delete stream %s: %w", name, err)
		}
	}
	if err := engine.Of(b.mesh).Topology.ApplyTopology(ctx, mesh.Topology{}); err != nil {
		return err
	}
	events, err := b.events(ctx)
	if err != nil {
		return err
	}
	b.result.DedupeWindow = events.CachedInfo().Config.Duplicates.String()
	return nil
}

// events returns the events stream with fresh cached info.
func (b *bench) events(ctx context.Context) (jetstream.Stream, error) {
	s, err := b.js.Stream(ctx, b.mesh.Names.EventsStream())
	if err != nil {
		return nil, fmt.Errorf("open stream %s: %w", b.mesh.Names.EventsStream(), err)
	}
	return s, nil
}

// ownerInfo returns the state of a subscription's durable, or nil if the durable does not exist yet.
func (b *bench) ownerInfo(ctx context.Context, name string) (*jetstream.ConsumerInfo, error) {
	c, err := b.js.Consumer(ctx, b.mesh.Names.EventsStream(), b.mesh.Names.OwnerDurable(name))
	if errors.Is(err, jetstream.ErrConsumerNotFound) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("look up the handlers' durable: %w", err)
	}
	return c.CachedInfo(), nil
}
