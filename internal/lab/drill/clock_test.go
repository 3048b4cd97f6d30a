//go:build unix

package drill

import (
	"os"
	"path/filepath"
	"testing"
)

func TestOverlayRefusesASourceItDoesNotKnow(t *testing.T) {
	root := t.TempDir()
	if err := os.MkdirAll(filepath.Join(root, "src", "time"), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(root, "src", "time", "time.go"), []byte("package time\n\nfunc Now() Time { return now() }\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	if path, err := writeOverlay(root, t.TempDir()); err == nil {
		t.Errorf("made %s", path)
	}
}
