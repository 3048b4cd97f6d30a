package version

import (
	"os"
	"path"
	"path/filepath"
	"regexp"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
)

// OwnService is the name of the service that the command jetmesh runs.
const OwnService = "jetmesh"

// Service returns the default name of this program's service.
func Service() string { return service() }

var service = sync.OnceValue(func() string {
	if info, ok := debug.ReadBuildInfo(); ok && info.Path != "" && info.Path != "command-line-arguments" {
		return serviceOf(info.Path)
	}
	// The program was built from a list of files. `go run main.go` names it main, so its folder says more.
	executable, _ := os.Executable() // without it, the folder alone is the name
	folder, _ := os.Getwd()
	return serviceOf(path.Join(filepath.ToSlash(folder), strings.TrimSuffix(filepath.Base(executable), ".exe")))
})

var (
	majorVersion = regexp.MustCompile(`^v[0-9]+$`)
	// roleNames are the commands that many modules have. Alone, they would make one service of several.
	roleNames = []string{"api", "app", "consumer", "server", "service", "worker"}
)

// serviceOf names a service after the import path of its main package or module: billing for shop/cmd/billing, and
// shop-server for shop/cmd/server.
func serviceOf(importPath string) string {
	parts := slices.DeleteFunc(strings.Split(importPath, "/"), func(part string) bool {
		return part == "" || part == "cmd" || part == "main" || majorVersion.MatchString(part)
	})
	switch n := len(parts); {
	case n == 0:
		return "main"
	case n > 1 && slices.Contains(roleNames, parts[n-1]):
		return parts[n-2] + "-" + parts[n-1]
	default:
		return parts[n-1]
	}
}
