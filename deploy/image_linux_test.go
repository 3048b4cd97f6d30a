//go:build full

package deploy_test

import (
	"archive/tar"
	"bufio"
	"compress/gzip"
	"context"
	"crypto/sha256"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"jetmesh/internal/devserver/natsd"
	"jetmesh/internal/lab/testkit/natstest"
	"jetmesh/internal/lab/testkit/pgtest"
)

// The image's files are all that the relay has: it starts there as nobody, works, and drains on SIGTERM.
func TestImageServesFromItsOwnRoot(t *testing.T) {
	t.Parallel()
	if os.Getuid() != 0 {
		t.Skip("only root may change the root folder")
	}
	root, config := unpackImage(t, artifact(t, ".oci.tar"))
	if config.User != "65534:65534" {
		t.Errorf("the image runs as %q", config.User)
	}
	roots, err := os.ReadFile(filepath.Join(root, "etc/ssl/certs/ca-certificates.crt"))
	if err != nil || !x509.NewCertPool().AppendCertsFromPEM(roots) {
		t.Errorf("no certificates: %v", err)
	}
	if _, err := os.Stat(filepath.Join(root, "usr/share/zoneinfo/Europe/Lisbon")); err != nil {
		t.Error(err)
	}

	server := natstest.Run(t, natsd.Config{ConfigText: []byte("jetstream { max_file_store: 10GB }")}) // what the streams reserve
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	run := func(args ...string) *exec.Cmd {
		cmd := exec.CommandContext(ctx, config.Entrypoint[0], args...)
		cmd.Dir = "/"
		cmd.SysProcAttr = &syscall.SysProcAttr{Chroot: root, Credential: &syscall.Credential{Uid: 65534, Gid: 65534}}
		return cmd
	}
	servers := []string{
		"JETMESH_DATABASE_URL=" + pgtest.URL(t, func(context.Context, string) error { return nil }),
		"JETMESH_NATS_URL=" + server.URL(),
	}
	migrate := run("migrate", "up")
	migrate.Env = servers
	if out, err := migrate.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	serve := run(config.Cmd...)
	serve.Env = append(servers, "JETMESH_LISTEN=127.0.0.1:0")
	var stderr strings.Builder
	serve.Stderr = &stderr
	stdout, err := serve.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := serve.Start(); err != nil {
		t.Fatal(err)
	}
	ready := false
	for lines := bufio.NewScanner(stdout); !ready && lines.Scan(); {
		ready = strings.HasSuffix(lines.Text(), ": ready")
	}
	_ = serve.Process.Signal(syscall.SIGTERM) // of a process that has ended Wait tells
	if err := serve.Wait(); err != nil || !ready {
		t.Errorf("ready: %t, %v\n%s", ready, err, stderr.String())
	}
}

type imageConfig struct {
	User       string
	Entrypoint []string
	Cmd        []string
}

// unpackImage follows an OCI layout as a container engine does, and compares manifest.json, which docker load reads.
func unpackImage(t *testing.T, path string) (root string, config imageConfig) {
	t.Helper()
	files := untar(t, path)
	type descriptor struct{ Digest string }
	var index struct{ Manifests []descriptor }
	var manifest struct {
		Config descriptor
		Layers []descriptor
	}
	var whole struct{ Config imageConfig }
	var docker []struct {
		Config string
		Layers []string
	}
	blob := func(d descriptor) []byte {
		data := files["blobs/"+strings.Replace(d.Digest, ":", "/", 1)]
		if got := fmt.Sprintf("sha256:%x", sha256.Sum256(data)); got != d.Digest {
			t.Fatalf("blob %s has the digest %s", d.Digest, got)
		}
		return data
	}
	decode(t, files["index.json"], &index)
	decode(t, blob(index.Manifests[0]), &manifest)
	decode(t, blob(manifest.Config), &whole)
	decode(t, files["manifest.json"], &docker)
	if files[docker[0].Config] == nil || len(docker[0].Layers) != len(manifest.Layers) {
		t.Errorf("manifest.json: %+v", docker)
	}
	root = t.TempDir()
	for parent := root; parent != os.TempDir() && parent != "/"; parent = filepath.Dir(parent) {
		if err := os.Chmod(parent, 0o755); err != nil { // nobody must get there
			t.Fatal(err)
		}
	}
	for i, l := range manifest.Layers {
		if files[docker[0].Layers[i]] == nil {
			t.Errorf("manifest.json names %s, which is not there", docker[0].Layers[i])
		}
		layer := filepath.Join(t.TempDir(), "layer.tar.gz")
		if err := os.WriteFile(layer, blob(l), 0o600); err != nil {
			t.Fatal(err)
		}
		command(t, "tar", "-xzf", layer, "-C", root)
	}
	return root, whole.Config
}

func decode(t *testing.T, data []byte, to any) {
	t.Helper()
	if err := json.Unmarshal(data, to); err != nil {
		t.Fatal(err)
	}
}

// untar reads the files of an archive, which may be compressed.
func untar(t *testing.T, path string) map[string][]byte {
	t.Helper()
	f, err := os.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	var in io.Reader = f
	if strings.HasSuffix(path, ".gz") {
		if in, err = gzip.NewReader(f); err != nil {
			t.Fatal(err)
		}
	}
	files := map[string][]byte{}
	for r := tar.NewReader(in); ; {
		h, err := r.Next()
		if errors.Is(err, io.EOF) {
			return files
		}
		if err != nil {
			t.Fatal(err)
		}
		if files[h.Name], err = io.ReadAll(r); err != nil {
			t.Fatal(err)
		}
	}
}
