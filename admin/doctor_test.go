//go:build full

package admin_test

import (
	"fmt"
	"strings"
	"testing"

	"jetmesh/admin/client"
	"jetmesh/internal/devserver/natsd"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/natstest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/mesh"
)

// In a NATS URL, a user without a password is a token.
func TestDoctorHidesTheNATSToken(t *testing.T) {
	t.Parallel()
	server := natstest.Run(t, natsd.Config{ConfigText: []byte(`authorization { token: s3cr3t }`)})
	nc, err := mesh.Connect(strings.Replace(server.URL(), "://", "://s3cr3t@", 1))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(nc.Close)
	meshtest.Await(t, "a connection", nc.IsConnected)
	s := serve(t, meshtest.On(t, pgtest.Pool(t, meshtest.Migrate), nc))
	var report client.DoctorReport
	meshtest.Await(t, "a report", func() bool {
		report = answer[client.DoctorReport](t, s.ask("GET", base+"/doctor", ""))
		return !report.AsOf.IsZero()
	})
	for _, f := range report.Findings {
		if strings.Contains(fmt.Sprint(f), "s3cr3t") {
			t.Errorf("the token is in %+v; want the token to be hidden", f)
		}
	}
}
