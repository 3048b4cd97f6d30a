//go:build unix

package drill

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"jetmesh/internal/obs/version"
)

// clockVariable is the environment variable with the path of a process's clock file. The file's first eight bytes hold
// the offset of the process's wall clock, in seconds.
const clockVariable = "JETMESH_DRILL_CLOCK"

// clockSource is added to package time. Writing to the mapped file steps the clock of a running process.
const clockSource = `package time

import (
	"syscall"
	"unsafe"
)

var drillStep = drillMap()

func drillMap() *int64 {
	name, set := syscall.Getenv("` + clockVariable + `")
	if !set {
		return nil
	}
	fd, err := syscall.Open(name, syscall.O_RDONLY|syscall.O_CLOEXEC, 0)
	if err != nil {
		panic("open the drill's clock " + name + ": " + err.Error())
	}
	page, err := syscall.Mmap(fd, 0, 8, syscall.PROT_READ, syscall.MAP_SHARED)
	if err != nil {
		panic("map the drill's clock " + name + ": " + err.Error())
	}
	syscall.Close(fd)
	return (*int64)(unsafe.Pointer(&page[0]))
}

func drillStepped(sec int64) int64 {
	if drillStep == nil {
		return sec
	}
	return sec + *drillStep
}
`

// The patch to time.Now shifts only the wall clock. The monotonic reading and timers are unaffected.
const (
	nowBefore = "func Now() Time {\n\tsec, nsec, mono := runtimeNow()\n"
	nowAfter  = nowBefore + "\tsec = drillStepped(sec)\n"
)

// buildPrograms builds jetmesh and the worker, and returns their paths. If clock is set, it patches package time so
// that the wall clock can be stepped. The first such build takes minutes, because it recompiles the standard library.
func buildPrograms(ctx context.Context, dir string, clock bool) (jetmesh, worker string, err error) {
	module, err := goCommand(ctx, "", "list", "-m", "-f", "{{.Dir}}", version.Module)
	if err != nil {
		return "", "", err
	}
	args := []string{"build", "-ldflags=-w"}
	if clock {
		root, err := goCommand(ctx, "", "env", "GOROOT")
		if err != nil {
			return "", "", err
		}
		overlay, err := writeOverlay(root, dir)
		if err != nil {
			return "", "", err
		}
		args = append(args, "-overlay", overlay)
	}
	bin := filepath.Join(dir, "bin") + string(filepath.Separator)
	if err := os.MkdirAll(bin, 0o700); err != nil {
		return "", "", err
	}
	if _, err := goCommand(ctx, module, append(args, "-o", bin, "./cmd/jetmesh", "./internal/lab/drill/worker")...); err != nil {
		return "", "", err
	}
	return bin + "jetmesh", bin + "worker", nil
}

// writeOverlay writes a patched copy of package time, and returns the file to pass to go build -overlay.
func writeOverlay(root, dir string) (path string, err error) {
	folder := filepath.Join(root, "src", "time")
	source, err := os.ReadFile(filepath.Join(folder, "time.go"))
	if err != nil {
		return "", err
	}
	if bytes.Count(source, []byte(nowBefore)) != 1 {
		return "", fmt.Errorf("drill: time.Now in %s does not begin as expected: adapt the drill to this version of Go, or leave out the fault clock", folder)
	}
	files := map[string]string{
		"time.go":       strings.Replace(string(source), nowBefore, nowAfter, 1),
		"drillclock.go": clockSource,
	}
	replace := map[string]string{}
	for name, text := range files {
		path := filepath.Join(dir, "overlay-"+name)
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			return "", err
		}
		replace[filepath.Join(folder, name)] = path
	}
	index, err := json.Marshal(map[string]any{"Replace": replace})
	if err != nil {
		return "", err
	}
	path = filepath.Join(dir, "overlay.json")
	return path, os.WriteFile(path, index, 0o600)
}

func goCommand(ctx context.Context, dir string, args ...string) (string, error) {
	cmd := exec.CommandContext(ctx, "go", args...)
	cmd.Dir = dir
	out, err := cmd.Output()
	if err != nil {
		text := ""
		if exit := (*exec.ExitError)(nil); errors.As(err, &exit) {
			text = ": " + strings.TrimSpace(string(exit.Stderr))
		}
		return "", fmt.Errorf("drill: go %s: %w%s", args[0], err, text)
	}
	return strings.TrimSpace(string(out)), nil
}
