package remote

import (
	"encoding/base64"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"jetmesh/admin/client"
	"jetmesh/internal/text/input"
)

func TestOtherPayloadsKeepTheirByteOrderMark(t *testing.T) {
	t.Parallel()
	n := recordFlags{contentType: "text/csv"}
	if err := n.setPayload([]byte(input.BOM + "1")); err != nil || n.base64 != base64.StdEncoding.EncodeToString([]byte(input.BOM+"1")) {
		t.Errorf("want the payload with its byte order mark in base64, got %q, %v", n.base64, err)
	}
}

func TestIDsComeFromPsqlAndNamesStayAsWritten(t *testing.T) {
	t.Parallel()
	const id = "019B0000-AAAA-7BBB-8CCC-00000000000A"
	for _, c := range []struct {
		kind  resource
		stdin string
		want  []string
	}{
		{eventResource, input.BOM + " seq | id\r\n-----+----\r\n 7 | " + id + "\r\n(1 row)\r\n", []string{strings.ToLower(id)}},
		{deadLetterResource, "seq,id\n7," + id, []string{"7"}},
		{subscriptionResource, "id\n" + id, []string{"id", id}},
	} {
		cmd := &cobra.Command{}
		cmd.SetIn(strings.NewReader(c.stdin))
		if got, err := c.kind.ids(cmd, []string{"-"}); err != nil || !slices.Equal(got, c.want) {
			t.Errorf("%q: got %q, %v; want %q", c.stdin, got, err, c.want)
		}
	}
}

func TestIDsAreReadFromStdinOnceEach(t *testing.T) {
	cmd := &cobra.Command{}
	cmd.SetIn(strings.NewReader("a\n\n b \na\nc"))
	ids, err := eventResource.ids(cmd, []string{"-"})
	if err != nil || !slices.Equal(ids, []string{"a", "b", "c"}) {
		t.Errorf("want the ids a, b and c, got %q, %v", ids, err)
	}
	cmd.SetIn(strings.NewReader(strings.Repeat("0\n", maxIDs+1)))
	if ids, err := eventResource.ids(cmd, []string{"-"}); err == nil {
		t.Errorf("%d ids are taken", len(ids))
	}
}

func TestOAuthSecretDropsTheByteOrderMark(t *testing.T) {
	t.Parallel()
	var f endpointOptions
	var endpoint client.WebhookEndpointInput
	cmd := &cobra.Command{}
	f.register(cmd)
	if err := cmd.ParseFlags([]string{"--oauth-secret-file", settingsFile(t, input.BOM+" s3cret")}); err != nil {
		t.Fatal(err)
	}
	if err := f.apply(cmd, &endpoint); err != nil || endpoint.Oauth.ClientSecret != "s3cret" {
		t.Errorf("OAuth settings are %+v, error %v; want the secret s3cret", endpoint.Oauth, err)
	}
}

// settingsFile writes lines to a temporary file and returns its path.
func settingsFile(t *testing.T, lines ...string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "jetmesh.yaml")
	if err := os.WriteFile(path, []byte(strings.Join(lines, "\n")), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}
