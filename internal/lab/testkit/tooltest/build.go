package tooltest

import (
	"fmt"
	"os/exec"
	"path"
	"path/filepath"
)

// Build puts the program of a main package into dir, and returns its path. module is the folder of the module that
// builds it.
//
// It uses go run, which keeps its programs in the build cache. go build would link them each time.
func Build(module, pkg, dir string) (string, error) {
	program := filepath.Join(dir, path.Base(pkg))
	cmd := exec.Command("go", "run", "-exec", "cp", pkg, program)
	cmd.Dir = module
	if out, err := cmd.CombinedOutput(); err != nil {
		return "", fmt.Errorf("build %s: %w: %s", pkg, err, out)
	}
	return program, nil
}
