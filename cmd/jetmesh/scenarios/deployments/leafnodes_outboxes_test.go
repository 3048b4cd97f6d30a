//go:build full

package deployments

import (
	"fmt"
	"net/http"
	"regexp"
	"strings"
	"testing"

	"jetmesh/internal/devserver/freeport"
	"jetmesh/internal/lab/testkit/clitest"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/mesh"
)

func TestOutboxFlagReachesAcrossALeafNode(t *testing.T) {
	t.Parallel()
	hub, leaf, _ := startLeaf(t, hubDomain, ownJetStream, "hub")
	start := func(name string, nats companyNATS, args ...string) (address string) {
		env := meshtest.WithPool(t, pgtest.Pool(t, meshtest.Migrate))
		e := meshtest.Event("mail")
		e.AggregateID = "from-" + name
		env.Write(e)
		url, _ := nats.login(mesh.RoleAdmin)
		address = fmt.Sprintf("127.0.0.1:%d", freeport.Take())
		clitest.ServeHere(t, env, append(args, "--roles=admin", "--outbox-name", name, "--admin-listen", address, "--nats-url", url,
			"--database-url", env.Pool.Config().ConnString())...).Await("/readyz", http.StatusOK)
		return "http://" + address
	}
	shop, billing := start("shop", hub), start("billing", leaf, "--nats-domain=hub")
	token := regexp.MustCompile(`mesh_\S+`).FindString(hub.expect(t, exitOK, "mesh_", "token", "create", "--name=ann", "--permission=*"))
	for other, server := range map[string]string{"billing": shop, "shop": billing} {
		meshtest.Await(t, "the event of "+other+" to be listed by the other server", func() bool {
			var out output
			code := runHere(t.Context(), t, []string{"events", "ls", "--outbox", other, "--admin-url", server, "--token", token}, &out, &out)
			return code == exitOK && strings.Contains(out.String(), "from-"+other)
		})
	}
}
