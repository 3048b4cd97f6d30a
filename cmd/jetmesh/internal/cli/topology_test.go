package cli

import (
	"strings"
	"testing"
)

func TestTopologyPermissionsOfAnotherMesh(t *testing.T) {
	t.Parallel()
	var stdout, stderr output
	if code := runHere(t.Context(), t, []string{"topology", "permissions", "--prefix", "shop"}, &stdout, &stderr); code != exitOK {
		t.Fatalf("want exit code 0, got exit code %d: %s", code, stderr.String())
	}
	if !strings.Contains(stderr.String(), "--with mesh") {
		t.Errorf("no warning that other users are replaced: %q", stderr.String())
	}
	for _, want := range []string{`user: "shop-relay"`, "password: $JETMESH_SHOP_RELAY_PASSWORD", `"shop.events.>"`, `"_INBOX_shop-admin.>"`, `"$JS.API.STREAM.PURGE.SHOP_EVENTS"`} {
		if !strings.Contains(stdout.String(), want) {
			t.Errorf("it lacks %s", want)
		}
	}
}
