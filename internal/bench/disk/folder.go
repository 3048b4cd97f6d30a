package disk

import (
	"errors"
	"fmt"
	"os"
)

// MakeFolder creates a temporary folder that is not on an in-memory file system, where fsync would cost nothing. Other
// users may traverse it, because Postgres may run as another user. The caller removes it.
func MakeFolder() (string, error) {
	base := os.TempDir()
	if inMemory(base) {
		const persistent = "/var/tmp"
		if inMemory(persistent) {
			return "", fmt.Errorf("%s lies in memory, where fsync does nothing: set TMPDIR to a folder on a disk", base)
		}
		base = persistent
	}
	dir, err := os.MkdirTemp(base, "jetmesh-bench-")
	if err != nil {
		return "", err
	}
	if err := os.Chmod(dir, 0o711); err != nil {
		return "", errors.Join(err, os.Remove(dir))
	}
	return dir, nil
}
