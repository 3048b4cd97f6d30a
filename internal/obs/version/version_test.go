package version

import (
	"runtime"
	"runtime/debug"
	"testing"
)

func TestDescribeFindsTheModuleAsMainOrDependency(t *testing.T) {
	const module, commit = "github.com/acme/jetmesh", "feb158fc8bc3378289ccd706147c7bf7b58e2467"
	settings := func(modified string) []debug.BuildSetting {
		return []debug.BuildSetting{{Key: "vcs.modified", Value: modified}, {Key: "vcs.revision", Value: commit}}
	}
	tests := map[string]struct {
		info            debug.BuildInfo
		version, commit string
	}{
		"built in a checkout": {debug.BuildInfo{Main: debug.Module{Path: module, Version: "v0.2.0"}, Settings: settings("false")}, "v0.2.0", commit},
		"with changed files": {debug.BuildInfo{Main: debug.Module{Path: module, Version: "v0.2.1-0.20261220113335-feb158fc8bc3+dirty"}, Settings: settings("true")},
			"v0.2.1-0.20261220113335-feb158fc8bc3+dirty", commit + "+dirty"},
		"without a repository": {debug.BuildInfo{Main: debug.Module{Path: module, Version: "(devel)"}}, "(devel)", "unknown"},
		"installed":            {debug.BuildInfo{Main: debug.Module{Path: module, Version: "v0.2.0"}}, "v0.2.0", "source"},
		"embedded": {debug.BuildInfo{Main: debug.Module{Path: "shop", Version: "v7.0.0"}, Settings: settings("false"),
			Deps: []*debug.Module{{Path: "other", Version: "v1.0.0"}, {Path: module, Version: "v0.2.0"}}}, "v0.2.0", "source"},
		"embedded without a tag": {debug.BuildInfo{Main: debug.Module{Path: "shop"},
			Deps: []*debug.Module{{Path: module, Version: "v0.0.0-20261220113335-feb158fc8bc3"}}}, "v0.0.0-20261220113335-feb158fc8bc3", "feb158fc8bc3"},
		"embedded from a folder": {debug.BuildInfo{Main: debug.Module{Path: "shop"}, Settings: settings("false"),
			Deps: []*debug.Module{{Path: module, Version: "v0.2.0", Replace: &debug.Module{Path: "../jetmesh"}}}}, "(devel)", "unknown"},
		"no build info": {debug.BuildInfo{}, "(devel)", "unknown"},
	}
	for name, test := range tests {
		want := Info{Version: test.version, Commit: test.commit, Go: runtime.Version()}
		if got := describe(&test.info, module, "source"); got != want {
			t.Errorf("%s: %+v, want %+v", name, got, want)
		}
	}
}

func TestModuleIsTheMainModulePath(t *testing.T) {
	info, ok := debug.ReadBuildInfo()
	if !ok || info.Main.Path != Module {
		t.Errorf("Module = %q, want the main module of the build, %+v", Module, info.Main)
	}
}
