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
	"jetmesh/mesh"
)

// startNATS runs the server of nats.conf, with passwords that are the same at each start: URLs that users noted stay valid.
func (d *dev) startNATS(context.Context) error {
	names, err := mesh.NewNames(d.Prefix)
	if err != nil {
		return settings.NewUsageError(err)
	}
	byDefault, err := mesh.NewNames("")
	if err != nil {
		return err
	}
	if d.passwords, err = readPasswords(filepath.Join(d.data, "nats.passwords"), names, byDefault); err != nil {
		return err
	}
	config := natsd.Define(jetmesh.NATSConf, d.passwords)
	if names != byDefault { // its users have other names and rights than those of nats.conf
		config = append(config, natsroles.Authorization(names)...)
	}
	server, err := natsd.Start(natsd.Config{ConfigText: config, StoreDir: filepath.Join(d.data, "nats"), Port: d.natsPort, Logger: d.log})
	if errors.Is(err, syscall.EADDRINUSE) {
		return fmt.Errorf("%w: give one with --nats-port", err)
	}
	if err != nil {
		return err
	}
	d.onStop(server.Stop)
	d.names, d.natsServer = names, server.URL()
	return nil
}

// readPasswords reads the passwords of earlier starts, and makes and keeps those that are missing.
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

// roleURL is the address of the server with a role's user and password.
func (d *dev) roleURL(role mesh.Role) string {
	u, err := natsroles.URL(d.natsServer, d.names, role, d.passwords)
	if err != nil {
		panic(err) // the server made the address
	}
	return u
}

// connectAs connects as a program of that role does, over TCP.
func (d *dev) connectAs(ctx context.Context, role mesh.Role) (*nats.Conn, error) {
	s := d.Settings
	s.NATSURL, s.NATS = d.roleURL(role), settings.NATSSettings{}
	return s.ConnectNATS(ctx, d.log)
}

// applyTopology makes the streams, as an operator would.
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
	if err := m.ApplyTopology(ctx, mesh.Topology{}); err != nil {
		return err
	}
	_, err = m.ApplyWebhookStreams(ctx, mesh.WebhookStreams{NoNewQueues: true})
	return err
}
