package embedded

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"jetmesh/admin"
	"jetmesh/internal/operator/backup"
	"jetmesh/internal/pg/readcommitted"
	"jetmesh/internal/retry"
	"jetmesh/internal/roles"
	"jetmesh/mesh"
	"jetmesh/outbox/service"
)

// serve is one period as the active instance. When ctx ends it drains; when held ends it stops NATS at once.
func (s *Server) serve(ctx, held context.Context, dir *folder, l *lease) (err error) {
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	var console net.Listener
	if s.cfg.ConsoleListen != "none" {
		if console, err = net.Listen("tcp", s.cfg.ConsoleListen); err != nil {
			return fmt.Errorf("embedded: Config.ConsoleListen: %w", err)
		}
		defer console.Close()
	}
	storeLost, err := s.checkStore(dir, l)
	if err != nil {
		return err
	}
	server, urls, err := s.startNATS(dir)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, server.Stop()) }()
	defer context.AfterFunc(held, func() { stop(); _ = server.Stop() })() // the deferred Stop returns the error

	nc, err := mesh.Connect(urls[mesh.RoleAdmin])
	if err != nil {
		return err
	}
	defer func() {
		nc.SetDisconnectErrHandler(nil) // it would log the close as a lost connection
		nc.Close()
	}()
	defer context.AfterFunc(held, nc.Close)()
	m, err := mesh.New(nc, mesh.Config{Prefix: s.cfg.Mesh.Prefix, Role: mesh.RoleAdmin, TracerProvider: s.cfg.Mesh.TracerProvider, Logger: s.cfg.Logger})
	if err != nil {
		return err
	}
	if err := applyTopology(ctx, m, s.cfg.Mesh.Topology); err != nil {
		return err
	}
	a, err := s.newAdmin(ctx, m, dir, storeLost)
	if err != nil {
		return err
	}
	svc, err := service.New(s.cfg.service(urls[mesh.RoleHandler], urls[mesh.RoleRelay]))
	if err != nil {
		return err
	}
	if err := s.writeEnv(dir, urls[mesh.RoleAdmin], console); err != nil {
		return err
	}
	defer os.Remove(dir.file("env"))
	if err := s.awaitAdmission(ctx, m, console); err != nil {
		return err
	}
	// An instance that has failed up to here has handled nothing, so the former store is still the latest.
	if err := l.recordStore(ctx, s.subscriptionNames()); err != nil {
		return err
	}
	defer l.keepVersion(held)()
	done, err := s.monitor.AddCollectors(svc.Collector(), a.Collector())
	if err != nil {
		return err
	}
	defer done()
	s.state.Store(&state{text: "active", service: svc})
	entry := s.cfg.Logger.Info().Str("env", dir.file("env"))
	if console != nil {
		entry = entry.Str("console", "http://"+console.Addr().String())
	}
	entry.Msg("this instance is active")
	defer s.startup.Follow(svc.WaitStarted)()
	defer s.watchOtherRelay(ctx, m)()
	defer s.watchOtherSchemas(ctx, m)()
	defer s.watchLoss(ctx, dir)()
	return runWithConsole(ctx, held, svc, a, console)
}

// runWithConsole stops the console after the service, so that operators can watch the drain.
func runWithConsole(ctx, held context.Context, svc *service.Service, a *admin.Admin, console net.Listener) error {
	parts, ctx := errgroup.WithContext(ctx)
	administering, stopAdmin := context.WithCancel(held)
	defer stopAdmin()
	parts.Go(func() error { defer stopAdmin(); return svc.Run(ctx) })
	parts.Go(func() error { return roles.Admin(administering, a, console) })
	return parts.Wait()
}

// newAdmin builds the admin API, and creates the first token. In a new store it first restores the pauses,
// tokens, rules and endpoints of the former one.
func (s *Server) newAdmin(ctx context.Context, m *mesh.Mesh, dir *folder, restore bool) (*admin.Admin, error) {
	cfg := s.cfg.admin(m)
	if cfg.Gatherer == nil {
		cfg.Gatherer = s.monitor.Registry
	}
	var err error
	if cfg.BackupKey == "" {
		if cfg.BackupKey, err = s.ownBackupKey(ctx); err != nil {
			return nil, err
		}
	}
	a, err := admin.New(cfg)
	if err != nil {
		return nil, err
	}
	if restore {
		// The admin API's backup warns about whatever is still missing afterwards.
		documents := func() error { return a.Service.Backup.Restore(ctx, false, func(backup.Restored) {}) }
		if _, err := a.Service.Backup.RestorePauses(ctx, s.cfg.Mesh.Topology, documents); err != nil {
			return nil, fmt.Errorf("embedded: restore pauses, tokens, rules and endpoints: %w", err)
		}
	}
	tokens, err := a.Service.Tokens.List(ctx) // includes revoked tokens, so a revocation is never undone
	if err != nil {
		return nil, err
	}
	if len(tokens) > 0 {
		text, _ := os.ReadFile(dir.file("token")) // a missing file has no token either
		inFolder := slices.ContainsFunc(tokens, func(t admin.Token) bool { return strings.Contains(string(text), t.ID) })
		if restore && !inFolder { // a new token for each new folder would leave many with all permissions
			s.cfg.Logger.Warn().Str("file", dir.file("token")).Str("env", dir.file("env")).
				Msg("this folder has no token for the console: use a former one, or run `jetmesh token create`")
		}
		return a, nil
	}
	_, text, err := a.Service.Tokens.Create(ctx, "first", []string{"*"}, 0)
	if err == nil {
		err = dir.write("token", text+"\n")
	}
	if err != nil {
		return nil, fmt.Errorf("embedded: create the first token: %w", err)
	}
	s.cfg.Logger.Info().Str("file", dir.file("token")).Msg("created the first token for the console")
	return a, nil
}

// ownBackupKey returns the key that is stored in Postgres. In the folder it would be lost together with the store.
func (s *Server) ownBackupKey(ctx context.Context) (string, error) {
	for range retry.NowAndEvery(ctx, time.Second) {
		key, err := backup.OwnKey(ctx, readcommitted.DB{Pool: s.cfg.DB}, s.cfg.Schema)
		switch {
		case err == nil:
			return key, nil
		case needsOperator(err):
			return "", fmt.Errorf("embedded: make a backup key: %w", err)
		case ctx.Err() == nil:
			s.waitForPostgres(err)
		}
	}
	return "", ctx.Err()
}

// writeEnv writes the variables that the command line needs, for a shell to source.
func (s *Server) writeEnv(dir *folder, natsURL string, console net.Listener) error {
	var text strings.Builder
	export := func(name, value string) {
		fmt.Fprintf(&text, "export JETMESH_%s='%s'\n", name, strings.ReplaceAll(value, `'`, `'\''`))
	}
	export("NATS_URL", natsURL)
	export("SCHEMA", string(s.cfg.Schema))
	if s.cfg.Mesh.Prefix != "" {
		export("PREFIX", s.cfg.Mesh.Prefix)
	}
	if console != nil {
		address := *console.Addr().(*net.TCPAddr)
		if address.IP.IsUnspecified() {
			address.IP = net.IPv4(127, 0, 0, 1)
		}
		export("ADMIN_URL", "http://"+address.String())
	}
	if _, err := os.Stat(dir.file("token")); err == nil {
		export("TOKEN_FILE", dir.file("token"))
	}
	if err := dir.write("env", text.String()); err != nil {
		return fmt.Errorf("embedded: Config.Dir: %w", err)
	}
	return nil
}
