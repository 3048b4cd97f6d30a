//go:build full

package delivery

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	natsserver "github.com/nats-io/nats-server/v2/server"

	"jetmesh/internal/lab/testkit/fixture"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

func TestRelayNoticesARaisedMaxPayloadAfterAReconnect(t *testing.T) {
	t.Parallel()
	for name, limit := range map[string]string{
		"server":  `max_payload: %d, accounts { APP { jetstream: on, users: [{user: app, password: p}] } }`,
		"account": `accounts { APP { jetstream: on, users: [{user: app, password: p}], limits { max_payload: %d } } }`,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			dir := t.TempDir()
			file := filepath.Join(dir, "nats.conf")
			configure := func(bytes int) {
				text := fmt.Sprintf("listen: \"127.0.0.1:-1\"\njetstream { store_dir: %q, max_file_store: 100GB }\n", dir) + fmt.Sprintf(limit, bytes)
				requireNoError(t, os.WriteFile(file, []byte(text), 0o600))
			}
			configure(128 << 10)
			options, err := natsserver.ProcessConfigFile(file)
			requireNoError(t, err)
			options.NoSigs = true
			reloadable, err := natsserver.NewServer(options)
			requireNoError(t, err)
			reloadable.Start()
			t.Cleanup(reloadable.Shutdown)
			meshtest.Await(t, "NATS to listen", func() bool { return reloadable.Addr() != nil })
			nc, err := mesh.Connect("nats://app:p@" + reloadable.Addr().String())
			requireNoError(t, err)
			t.Cleanup(nc.Close)

			env := meshtest.On(t, pgtest.Pool(t, meshtest.Migrate), nc)
			env.Tuning.PayloadInterval = 100 * time.Millisecond
			env.Handle(fixture.PlainHandler("mail"))
			env.Relay(outbox.RelayConfig{})
			awaitLimit := func(bytes int) {
				t.Helper()
				meshtest.Await(t, "the writers' limit", func() bool { return scan[bool](t, env, `select max_payload = $1 from mesh.meta`, bytes) })
			}
			awaitLimit(128 << 10)
			configure(512 << 10)
			requireNoError(t, reloadable.Reload())
			large := meshtest.Event("mail")
			large.Payload = []byte(strings.Repeat("1", 300<<10))
			requireNoError(t, nc.ForceReconnect())
			awaitLimit(512 << 10)
			env.AwaitStatus(env.Write(large)[0].Row.ID, outbox.StatusDispatched)
		})
	}
}
