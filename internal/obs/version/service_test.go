package version

import "testing"

func TestServiceIsNamedAfterItsCommand(t *testing.T) {
	t.Parallel()
	for importPath, want := range map[string]string{
		"hello":                              "hello",
		"github.com/acme/shop/v2":            "shop",
		"github.com/acme/shop/cmd":           "shop",
		"github.com/acme/shop/cmd/billing":   "billing",
		"github.com/acme/shop/v2/cmd/server": "shop-server",
		"/home/ann/shop/main":                "shop",
		"/main":                              "main",
		Module + "/cmd/jetmesh":              OwnService,
	} {
		if got := serviceOf(importPath); got != want {
			t.Errorf("serviceOf(%q) = %q, want %q", importPath, got, want)
		}
	}
	if got := Service(); got != "version.test" {
		t.Errorf("a test's service is %q, want version.test", got)
	}
}
