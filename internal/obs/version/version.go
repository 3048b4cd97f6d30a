package version

import (
	"cmp"
	"fmt"
	"reflect"
	"regexp"
	"runtime"
	"runtime/debug"
	"strconv"
	"strings"
	"sync"
)

// Info describes the jetmesh build in this program. Its JSON names are stable.
type Info struct {
	Version string `json:"version"` // module version, such as v0.2.0; "(devel)" if there is none
	Commit  string `json:"commit"`  // ends in "+dirty" for uncommitted changes; "unknown" if not recorded
	Schema  int    `json:"schema"`  // the newest migration that the program knows; 0 without package outbox
	Go      string `json:"go"`
}

// String formats the build information as one line.
func (i Info) String() string {
	return fmt.Sprintf("jetmesh %s, commit %s, schema %d, %s", i.Version, i.Commit, i.Schema, i.Go)
}

// Labels returns the label values of the metric jetmesh_build_info, in the order of LabelNames.
func (i Info) Labels() []string {
	return []string{i.Version, i.Commit, strconv.Itoa(i.Schema), i.Go}
}

// LabelNames are the label names of the metric jetmesh_build_info. They are stable.
var LabelNames = []string{"version", "commit", "schema", "go_version"}

// Schema is the number of the newest migration. Package outbox sets it during initialization.
var Schema int

// Module is the path under which jetmesh was published, or "jetmesh".
var Module = strings.TrimSuffix(reflect.TypeFor[Info]().PkgPath(), "/internal/obs/version")

var buildInfo = sync.OnceValue(func() Info {
	info, ok := debug.ReadBuildInfo()
	if !ok {
		info = &debug.BuildInfo{}
	}
	return describe(info, Module, publishedFrom)
})

// Program returns the path of the program's main module, or "" if the build did not record it.
func Program() string {
	info, ok := debug.ReadBuildInfo()
	if !ok {
		return ""
	}
	return info.Main.Path
}

// Read returns the program's build information.
func Read() Info {
	info := buildInfo()
	info.Schema = Schema
	return info
}

// describe extracts jetmesh's version from info, where jetmesh is the main module or a dependency. The recorded VCS
// revision is a jetmesh commit only in the first case.
func describe(info *debug.BuildInfo, module, publishedFrom string) Info {
	found := Info{Go: runtime.Version()}
	if info.Main.Path == module {
		found.Version = info.Main.Version
		dirty := ""
		for _, s := range info.Settings {
			switch {
			case s.Key == "vcs.revision":
				found.Commit = s.Value
			case s.Key == "vcs.modified" && s.Value == "true":
				dirty = "+dirty"
			}
		}
		if found.Commit != "" {
			found.Commit += dirty
		}
	}
	for _, dep := range info.Deps {
		if dep.Path != module {
			continue
		}
		found.Version = dep.Version
		if dep.Replace != nil {
			found.Version = dep.Replace.Version // "" if replaced by a directory, whichever version go.mod requires
		}
	}
	if pseudo := pseudoVersion.FindStringSubmatch(found.Version); pseudo != nil && found.Commit == "" {
		found.Commit = pseudo[1]
	}
	found.Version = cmp.Or(found.Version, "(devel)")
	if found.Version != "(devel)" { // a local directory may have changed since it was published
		found.Commit = cmp.Or(found.Commit, publishedFrom)
	}
	found.Commit = cmp.Or(found.Commit, "unknown")
	return found
}

// pseudoVersion matches the suffix of a Go pseudo-version, and captures the abbreviated commit hash.
var pseudoVersion = regexp.MustCompile(`[-.]\d{14}-([0-9a-f]{12})(?:\+dirty)?$`)
