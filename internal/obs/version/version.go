// Package version reports the jetmesh version and build details of a program.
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

// Info describes the jetmesh in this program. Its JSON names are stable.
type Info struct {
	Version string `json:"version"` // of the module, such as v0.2.0; "(devel)" if it was built without one
	Commit  string `json:"commit"`  // ends in "+dirty" if the files differed from it; "unknown" if the build does not say
	Schema  int    `json:"schema"`  // the newest migration that the program knows; 0 without package outbox
	Go      string `json:"go"`
}

// String is one line.
func (i Info) String() string {
	return fmt.Sprintf("jetmesh %s, commit %s, schema %d, %s", i.Version, i.Commit, i.Schema, i.Go)
}

// Labels are those of the metric jetmesh_build_info, by LabelNames.
func (i Info) Labels() []string {
	return []string{i.Version, i.Commit, strconv.Itoa(i.Schema), i.Go}
}

// LabelNames belong to [Info.Labels]. They are stable.
var LabelNames = []string{"version", "commit", "schema", "go_version"}

// Schema is set by package outbox, before main begins.
var Schema int

// Module is the path under which jetmesh was published, or "jetmesh".
var Module = strings.TrimSuffix(reflect.TypeFor[Info]().PkgPath(), "/internal/obs/version")

var built = sync.OnceValue(func() Info {
	info, ok := debug.ReadBuildInfo()
	if !ok {
		info = &debug.BuildInfo{}
	}
	return describe(info, Module, publishedFrom)
})

// Program is the path of the program's main module; "" if the build does not say.
func Program() string {
	info, ok := debug.ReadBuildInfo()
	if !ok {
		return ""
	}
	return info.Main.Path
}

// Read returns the program's build information.
func Read() Info {
	info := built()
	info.Schema = Schema
	return info
}

// describe finds the module as the program's own or among its dependencies. A commit of the program's repository
// is one of jetmesh only in the first case.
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
		if found.Version = dep.Version; dep.Replace != nil {
			found.Version = dep.Replace.Version // "" for a folder, whatever version go.mod requires
		}
	}
	if pseudo := pseudoVersion.FindStringSubmatch(found.Version); pseudo != nil && found.Commit == "" {
		found.Commit = pseudo[1]
	}
	found.Version = cmp.Or(found.Version, "(devel)")
	if found.Version != "(devel)" { // files in a folder may have changed since they were published
		found.Commit = cmp.Or(found.Commit, publishedFrom)
	}
	found.Commit = cmp.Or(found.Commit, "unknown")
	return found
}

// pseudoVersion is the end of a version that stands for a commit without a tag: its time and the commit's first digits.
var pseudoVersion = regexp.MustCompile(`[-.]\d{14}-([0-9a-f]{12})(?:\+dirty)?$`)
