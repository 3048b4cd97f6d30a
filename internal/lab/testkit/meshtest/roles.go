package meshtest

import (
	"bytes"
	_ "embed"
	"strings"
	"sync"
	"testing"

	"github.com/nats-io/nats.go"

	"jetmesh"
	"jetmesh/internal/devserver/natsd"
	"jetmesh/internal/devserver/natsroles"
	"jetmesh/internal/lab/testkit/natstest"
	"jetmesh/internal/webhooks/hookstream"
	"jetmesh/mesh"
)

// Roles is an in-process NATS server configured by nats.conf: it has one user per role, and no other users.
type Roles struct {
	*natsd.Server
	tb        testing.TB
	names     mesh.Names
	passwords map[string]string

	mu     sync.Mutex
	denied []string
}

// firstRelease is the nats.conf of release 0.1 (commit e6ed3ef). Do not update it.
//
//go:embed testdata/first-release-nats.conf
var firstRelease []byte

// StartRoles starts a Roles server with an empty store, which stops when the test ends.
func StartRoles(tb testing.TB) *Roles {
	tb.Helper()
	return startRoles(tb, jetmesh.NATSConf)
}

// StartFirstReleaseRoles is like StartRoles, with the nats.conf of release 0.1. Its users webhook and admin also get the
// rights on the webhook queues, which the upgrade demands.
func StartFirstReleaseRoles(tb testing.TB) *Roles {
	tb.Helper()
	const lastOfBoth = `"mesh.webhook-attempts.*"`
	names, _ := mesh.NewNames("")
	parts := strings.SplitAfter(string(firstRelease), lastOfBoth)
	for i, rights := range [][]string{hookstream.Of(names).SenderRights(), hookstream.Of(names).AdminRights()} {
		parts[i] += `, "` + strings.Join(rights, `", "`) + `"`
	}
	return startRoles(tb, []byte(strings.Join(parts, "")))
}

// StartOutdatedRoles is like StartRoles, with the unchanged nats.conf of release 0.1.
func StartOutdatedRoles(tb testing.TB) *Roles {
	tb.Helper()
	return startRoles(tb, firstRelease)
}

// StartRolesWith is like StartRoles, but the admin user may also publish to subjects, a list in the syntax of
// nats.conf.
func StartRolesWith(tb testing.TB, subjects string) *Roles {
	tb.Helper()
	const adminOnlySubject = `"$JS.API.STREAM.NAMES"`
	return startRoles(tb, bytes.Replace(jetmesh.NATSConf, []byte(adminOnlySubject), []byte(adminOnlySubject+", "+subjects), 1))
}

// StartRolesWithLongAcks is like StartRoles, with the feature flag js_ack_fc_v2.
func StartRolesWithLongAcks(tb testing.TB) *Roles {
	tb.Helper()
	natstest.NeedVersion(tb, "2.14.0", "ack subjects with a domain")
	return startRoles(tb, append([]byte("feature_flags { js_ack_fc_v2: true }\n"), jetmesh.NATSConf...))
}

func startRoles(tb testing.TB, conf []byte) *Roles {
	tb.Helper()
	names, err := mesh.NewNames("")
	if err != nil {
		tb.Fatal(err)
	}
	r := &Roles{tb: tb, names: names, passwords: natsroles.NewPasswords(names)}
	r.Server = natstest.Run(tb, natsd.Config{ConfigText: natsd.Define(conf, r.passwords)})
	return r
}

// URL returns the server's URL with the role's user and password.
func (r *Roles) URL(role mesh.Role) string {
	r.tb.Helper()
	u, err := natsroles.URL(r.Server.URL(), r.names, role, r.passwords)
	if err != nil {
		r.tb.Fatal(err)
	}
	return u
}

// Connect connects as a role, until the test ends. Permission violations are recorded.
func (r *Roles) Connect(role mesh.Role) *nats.Conn {
	r.tb.Helper()
	nc, err := mesh.Connect(r.URL(role), nats.ErrorHandler(func(_ *nats.Conn, _ *nats.Subscription, err error) {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.denied = append(r.denied, string(role)+": "+err.Error())
	}))
	if err != nil {
		r.tb.Fatal(err)
	}
	r.tb.Cleanup(nc.Close)
	Await(r.tb, "a connection as "+string(role), nc.IsConnected)
	return nc
}

// Denied returns the permission violations so far.
func (r *Roles) Denied() []string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return append([]string(nil), r.denied...)
}

// As returns a copy of e whose meshes connect as the given role.
func (r *Roles) As(e *Env, role mesh.Role) *Env {
	as := *e
	as.NC = r.Connect(role)
	return &as
}

// Settle waits until the server has processed everything that nc sent, so that any denials have arrived.
func (r *Roles) Settle(nc *nats.Conn) {
	r.tb.Helper()
	if err := nc.FlushTimeout(Patience); err != nil {
		r.tb.Fatal(err)
	}
}
