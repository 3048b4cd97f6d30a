package manifests_test

import (
	"testing"

	"github.com/compose-spec/compose-go/v2/cli"
)

var passwords = []string{"POSTGRES_PASSWORD=p0", "JETMESH_RELAY_PASSWORD=p1", "JETMESH_HANDLER_PASSWORD=p2", "JETMESH_WEBHOOK_PASSWORD=p3", "JETMESH_ADMIN_PASSWORD=p4"}

func TestComposeFileIsLoaded(t *testing.T) {
	load := func(env []string) (*cli.ProjectOptions, error) {
		return cli.NewProjectOptions([]string{"../../deploy/compose.yaml"}, cli.WithEnv(env))
	}
	options, err := load(append([]string{"JETMESH_VERSION=v0.2.0"}, passwords...))
	if err != nil {
		t.Fatal(err)
	}
	project, err := options.LoadProject(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	serve := project.Services["jetmesh"]
	if url := serve.Environment["JETMESH_NATS_URL"]; serve.Image != "jetmesh:v0.2.0" || url == nil || *url != "nats://relay:p1@nats:4222" {
		t.Errorf("got image %s and environment %v; want jetmesh:v0.2.0 and the NATS URL nats://relay:p1@nats:4222", serve.Image, serve.Environment)
	}
	if options, err = load(passwords); err != nil {
		t.Fatal(err)
	}
	if _, err := options.LoadProject(t.Context()); err == nil {
		t.Error("the file is loaded without a version of the image")
	}
}
