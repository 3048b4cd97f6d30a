package embedded

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"

	"github.com/nats-io/nats.go"

	"jetmesh/internal/devserver/natsd"
	"jetmesh/internal/devserver/natsroles"
	"jetmesh/internal/engine"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/upkeep"
	"jetmesh/mesh"
)

// noReconnect closes a connection when the server stops, which ends the work on it without waiting for timeouts.
var noReconnect = []nats.Option{nats.NoReconnect(), nats.RetryOnFailedConnect(false), nats.NoCallbacksAfterClientClose()}

// checkStore warns if the folder lacks the latest store, and sets any other store aside. An older one would deliver
// events again that have since been handled or skipped. Another database's would have its events handled in this one.
func (s *Server) checkStore(dir *folder, l *lease) (lost bool, err error) {
	if l.store.folder == dir.id && l.store.version <= dir.version() && dir.hasStreams() {
		return false, nil
	}
	log := s.cfg.Logger.With().Str("dir", dir.path)
	hadStore := dir.hasStore()
	if hadStore {
		aside, err := dir.setStoreAside()
		if err != nil {
			return true, fmt.Errorf("embedded: set the outdated NATS store aside: %w", err)
		}
		log = log.Str("set_aside", aside)
	}
	// A database that knows the former id must not take the new store for its own.
	if err := dir.renewID(); err != nil {
		return true, fmt.Errorf("embedded: Config.Dir: %w", err)
	}
	logger := log.Logger()
	if l.store.folder != "" {
		if err := dir.write(lossFile, "The NATS store was lost. `jetmesh doctor` says what to do before you delete this file.\n"); err != nil {
			return true, fmt.Errorf("embedded: Config.Dir: %w", err)
		}
		logger.Warn().Str("latest", l.store.holder).Msg("this folder lacks the latest NATS store; starting without its failure records, dead letters and pauses")
	} else if hadStore {
		logger.Warn().Msg("the NATS store in this folder is not the store of this database; starting with an empty one")
	}
	return l.store.folder != "" || hadStore, nil
}

// checkPrefix refuses a store that has only the streams of another prefix. Its tokens, pauses and dead letters would be
// out of reach, and a new first token would replace the folder's.
func (s *Server) checkPrefix() error {
	names, err := mesh.NewNames(s.cfg.Mesh.Prefix)
	if err != nil {
		return err
	}
	const streams = "nats/jetstream/*/streams/"
	all, _ := fs.Glob(os.DirFS(s.cfg.Dir), streams+"*_EVENTS") // only a wrong pattern is an error
	own, _ := fs.Glob(os.DirFS(s.cfg.Dir), streams+names.EventsStream())
	if len(all) > 0 && len(own) == 0 {
		return fmt.Errorf("embedded: Config.Mesh.Prefix has changed: the store in %s has the stream %s, not %s; set the former prefix, or start with an empty Config.Dir",
			s.cfg.Dir, path.Base(all[0]), names.EventsStream())
	}
	return nil
}

// startNATS starts the server with the users of nats.conf and new passwords, and returns each role's URL.
func (s *Server) startNATS(dir *folder) (*natsd.Server, map[mesh.Role]string, error) {
	names, err := mesh.NewNames(s.cfg.Mesh.Prefix)
	if err != nil {
		return nil, nil, err
	}
	passwords := natsroles.NewPasswords(names)
	server, err := natsd.Start(natsd.Config{
		ConfigText: natsd.Define([]byte(natsroles.Authorization(names)), passwords), RandomPasswords: true,
		ServerName: "jetmesh", StoreDir: dir.store(), Host: "127.0.0.1", Port: cmp.Or(s.cfg.NATSPort, -1), Logger: s.cfg.Logger,
	})
	if err != nil {
		return nil, nil, fmt.Errorf("embedded: start NATS with Config.Dir and Config.NATSPort: %w", err)
	}
	urls := map[mesh.Role]string{}
	for _, role := range mesh.Roles() {
		if urls[role], err = natsroles.URL(server.URL(), names, role, passwords); err != nil {
			return nil, nil, errors.Join(err, server.Stop())
		}
	}
	return server, urls, nil
}

// applyTopology creates missing streams in sizes for one service. Existing streams keep their sizes, except those that
// want sets.
func applyTopology(ctx context.Context, m *mesh.Mesh, want mesh.Topology) error {
	sizes := want
	sizes.MaxBytes = cmp.Or(want.MaxBytes, 256<<20)
	sizes.MaxDeadBytes = cmp.Or(want.MaxDeadBytes, 64<<20)
	sizes.MaxLedger = cmp.Or(want.MaxLedger, 32<<20)
	err := upkeep.AwaitTopology(ctx, m, sizes)
	if _, differs := errors.AsType[*meshtype.TopologyError](err); differs {
		_, err = engine.Of(m).Topology.ChangeStreams(ctx, want, nil)
	}
	return err
}
