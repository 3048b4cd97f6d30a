package dev

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"syscall"

	"github.com/nats-io/nats.go"

	"jetmesh"
	"jetmesh/cmd/jetmesh/internal/settings"
	"jetmesh/internal/devserver/natsd"
	"jetmesh/internal/devserver/natsroles"
	"jetmesh/internal/upkeep"
	"jetmesh/mesh"
)

// startNATS starts a NATS server with nats.conf. Passwords persist across starts, so that saved URLs stay valid.
func (d *dev) startNATS(context.Context) error {
	d.NATS.Domain = "" // like the other NATS settings in the environment, it is meant for another server
	names, err := mesh.NewNames(d.Prefix)
	if err != nil {
		return settings.NewUsageError(err)
	}
	byDefault, err := mesh.NewNames("")
	if err != nil {
		return err
	}
	if d.passwords, err = readPasswords(filepath.Join(d.dataDir, "nats.passwords"), names, byDefault); err != nil {
		return err
	}
	config := natsd.Define(jetmesh.NATSConf, d.passwords)
	if names != byDefault { // a custom prefix needs other users and permissions than nats.conf has
		config = append(config, natsroles.Authorization(names)...)
	}
	server, err := natsd.Start(natsd.Config{
		ConfigText: config, RandomPasswords: true, StoreDir: filepath.Join(d.dataDir, "nats"), Port: d.natsPort, Logger: d.log,
	})
	if errors.Is(err, syscall.EADDRINUSE) {
		return fmt.Errorf("%w: give one with --nats-port", err)
	}
	if err != nil {
		return err
	}
	d.onStop(server.Stop)
	d.names = names
	d.natsServer = server.URL()
	return nil
}

// readPasswords reads the saved NATS passwords, and generates and saves any that are missing.
func readPasswords(file string, meshes ...mesh.Names) (map[string]string, error) {
	kept := map[string]string{}
	text, err := os.ReadFile(file)
	if err == nil {
		err = json.Unmarshal(text, &kept)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("read the NATS passwords: %w (remove %s to generate new ones)", err, file)
	}
	all := map[string]string{}
	for _, names := range meshes {
		maps.Copy(all, natsroles.NewPasswords(names))
	}
	maps.Copy(all, kept)
	if maps.Equal(all, kept) {
		return all, nil
	}
	if text, err = json.MarshalIndent(all, "", "  "); err == nil {
		err = os.WriteFile(file, text, 0o600)
	}
	if err != nil {
		return nil, fmt.Errorf("save the NATS passwords: %w", err)
	}
	return all, nil
}

// roleURL returns the NATS URL with the role's user and password.
func (d *dev) roleURL(role mesh.Role) string {
	u, err := natsroles.URL(d.natsServer, d.names, role, d.passwords)
	if err != nil {
		panic(err) // the URL comes from the running server, so it is valid
	}
	return u
}

// connectAs connects to NATS over TCP with the role's credentials, as an external program would.
func (d *dev) connectAs(ctx context.Context, role mesh.Role) (*nats.Conn, error) {
	s := d.Settings
	s.NATSURL = d.roleURL(role)
	s.NATS = settings.NATSSettings{}
	return s.ConnectNATS(ctx, d.log)
}

// applyTopology creates the streams and buckets as the admin user.
func (d *dev) applyTopology(ctx context.Context) error {
	nc, err := d.connectAs(ctx, mesh.RoleAdmin)
	if err != nil {
		return err
	}
	defer func() {
		nc.SetDisconnectErrHandler(nil)
		nc.Close()
	}()
	m, err := mesh.New(nc, mesh.Config{Prefix: d.Prefix, Logger: d.log})
	if err != nil {
		return err
	}
	return upkeep.AwaitTopology(ctx, m, mesh.Topology{})
}
