//go:build full

package deployments

import (
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"testing"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nkeys"
	"github.com/rs/zerolog"

	"jetmesh/internal/devserver/freeport"
	"jetmesh/internal/engine"
	"jetmesh/internal/lab/testkit/clitest"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/mesh"
)

const longLogins = "max_control_line: 32768"

// diskLimit allows an account, or a tier, the given bytes and any number of streams and consumers.
func diskLimit(bytes int64) jwt.JetStreamLimits {
	return jwt.JetStreamLimits{DiskStorage: bytes, Streams: -1, Consumer: -1}
}

// startOperated starts servers in operator mode, with one account that has a user for each role. The tier "" stands for
// an account without tiers.
func startOperated(t *testing.T, servers int, config string, tiers jwt.JetStreamTieredLimits) companyNATS {
	t.Helper()
	public := func(key nkeys.KeyPair) string { return must(key.PublicKey())(t) }
	operator, system, account := must(nkeys.CreateOperator())(t), must(nkeys.CreateAccount())(t), must(nkeys.CreateAccount())(t)
	claims := jwt.NewAccountClaims(public(account))
	if limits, untiered := tiers[""]; untiered {
		claims.Limits.JetStreamLimits = limits
	} else {
		claims.Limits.JetStreamTieredLimits = tiers
	}
	config += fmt.Sprintf("\njetstream { max_file_store: 20GB }\noperator: %q\nsystem_account: %s\nresolver: MEMORY\nresolver_preload { %[2]s: %q, %s: %q }\n",
		must(jwt.NewOperatorClaims(public(operator)).Encode(operator))(t),
		public(system), must(jwt.NewAccountClaims(public(system)).Encode(operator))(t), public(account), must(claims.Encode(operator))(t))

	dir, names := t.TempDir(), must(mesh.NewNames(""))(t)
	for _, role := range mesh.Roles() {
		key := must(nkeys.CreateUser())(t)
		user := jwt.NewUserClaims(public(key))
		user.Pub.Allow = names.Permissions(role).Publish
		user.Sub.Allow = names.Permissions(role).Subscribe
		clitest.WriteFile(t, filepath.Join(dir, string(role)), must(jwt.FormatUserConfig(must(user.Encode(account))(t), must(key.Seed())(t)))(t))
	}

	var all []*server.Server
	ports := []int{freeport.Take(), freeport.Take(), freeport.Take()}
	for i := range servers {
		own := fmt.Sprintf("server_name: n%d\n", i)
		if servers > 1 {
			own += fmt.Sprintf(`cluster { name: company, listen: "127.0.0.1:%d", routes: ["nats://127.0.0.1:%d", "nats://127.0.0.1:%d"] }`, ports[i], ports[(i+1)%3], ports[(i+2)%3])
		}
		all = append(all, startNATS(t, config+own))
	}
	meshtest.Await(t, "the cluster to form", func() bool {
		return servers == 1 || slices.ContainsFunc(all, func(s *server.Server) bool { return len(s.JetStreamClusterPeers()) == servers })
	})
	return companyNATS{login: func(role mesh.Role) (string, string) { return all[0].ClientURL(), filepath.Join(dir, string(role)) }}
}

func TestLongJWTNamesMaxControlLine(t *testing.T) {
	t.Parallel()
	c := startOperated(t, 1, "", jwt.JetStreamTieredLimits{"": diskLimit(1 << 30)})
	var log output
	url, opts := c.options(mesh.RoleAdmin)
	nc := must(mesh.Connect(url, opts...))(t)
	defer nc.Close()
	must(mesh.New(nc, mesh.Config{Logger: zerolog.New(&log)}))(t)
	c.expect(t, exitFailure, longLogins, "topology", "apply")
	meshtest.Await(t, "the log to name the setting", func() bool { return log.Has(longLogins) })
	if nc.Status() == nats.CONNECTED {
		t.Error("the connection is up, want it to be refused")
	}
}

func TestApplyRefusesTooFewStreamsAndWrongSizes(t *testing.T) {
	t.Parallel()
	c := startOperated(t, 1, longLogins, jwt.JetStreamTieredLimits{"R1": {DiskStorage: 20 << 30, Streams: 10, Consumer: -1}})
	c.expect(t, exitFailure, "have max_streams raised", "topology", "apply")
	c.expect(t, exitUsage, "--total-bytes must be at least", "topology", "apply", "--total-bytes=5")
	c.expect(t, exitUsage, "leave out the other sizes", "topology", "apply", "--total-bytes=500000000", "--max-bytes=5")
}

func TestApplyCreatesNothingWithoutRoomAndNamesASizeThatFits(t *testing.T) {
	t.Parallel()
	strict := diskLimit(1 << 30)
	strict.MaxBytesRequired = true
	strict.DiskMaxStreamBytes = 300 << 20
	for name, tiers := range map[string]jwt.JetStreamTieredLimits{
		"no tiers":       {"": diskLimit(1 << 30)},
		"tiers":          {"R1": diskLimit(1 << 30), "R3": diskLimit(10 << 30)},
		"required sizes": {"R1": strict},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := startOperated(t, 1, longLogins, tiers)
			refusal := c.expect(t, exitFailure, "has room for 1073741824", "topology", "apply")
			if n := len(must(engine.Of(c.mesh(t, mesh.RoleAdmin, mesh.Config{})).Topology.Streams(t.Context()))(t)); n != 0 {
				t.Fatalf("got %d streams after the refusal, want none", n)
			}
			total := regexp.MustCompile(`--total-bytes \d+`).FindString(refusal)[len("--total-bytes "):]
			c.expect(t, exitOK, "created MESH_HOOKS created MESH_WEBHOOK_FAILURES", "topology", "apply", "--total-bytes", total)
			c.expect(t, exitOK, "exists MESH_HOOKS exists MESH_WEBHOOK_FAILURES", "topology", "apply", "--total-bytes", total)
			c.expect(t, exitOK, "stored of the account's 1", "doctor", "--database-url=", "-o", "json")
			if name == "tiers" {
				c.carriesEvents(t)
			}
		})
	}
}

func TestMeshWorksInAnAccountWithOnlyAnR3Tier(t *testing.T) {
	t.Parallel()
	c := startOperated(t, 3, longLogins, jwt.JetStreamTieredLimits{"R3": diskLimit(1 << 30)})
	c.expect(t, exitFailure, "has no tier R1", "topology", "apply", "--replicas=1")
	c.expect(t, exitOK, "created MESH_EVENTS", "topology", "apply", "--total-bytes=1073741824")
	c.carriesEvents(t)
}
