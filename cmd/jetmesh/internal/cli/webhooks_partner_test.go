package cli

import (
	"strings"
	"testing"

	"jetmesh/internal/lab/testkit/clitest"
)

func TestRefusedFiltersAndHeaders(t *testing.T) {
	t.Parallel()
	setVariable(t, "JETMESH_ADMIN_URL", clitest.NewHookReceiver(t).URL) // nothing is sent
	setVariable(t, "JETMESH_TOKEN", "unused")
	const create = "webhooks create --name n --url https://example.com"
	if code, _, errs := runCommand(t, strings.Fields(create+" --match region=eu --match region=us")...); code != exitUsage || !strings.Contains(errs, "one endpoint for each value") {
		t.Errorf("two values: code %d, %q", code, errs)
	}
	for _, command := range []string{create, "events enqueue --subscriber a --type b"} {
		for _, header := range [][]string{{"Authorization: Basic s3cr3t=="}, {"Authorization: Bearer s3cr3t"}, {"=s3cr3t"}, {"X-Key:", "s3cr3t"}, {"X-Key", "s3cr3t"}} {
			code, out, errs := runCommand(t, append(strings.Fields(command+" --header"), header...)...)
			if code != exitUsage || !strings.Contains(errs, "NAME=VALUE") || strings.Contains(out+errs, "s3cr3t") {
				t.Errorf("%s --header %q: code %d, %q", command, header, code, errs)
			}
		}
	}
}
