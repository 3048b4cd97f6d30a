package main

import (
	"archive/zip"
	"bytes"
	"context"
	"encoding/json"
	"encoding/pem"
	"io"
	"os"
	"path/filepath"
	"strings"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/layout"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
	"github.com/google/go-containerregistry/pkg/v1/types"
	"golang.org/x/crypto/x509roots/fallback/bundle"
)

// nobody is the image's user. It is numeric, because Kubernetes cannot verify that a user name is not root.
const nobody = "65534:65534"

// writeImage writes one platform's image in the format of docker save: an OCI layout, plus the manifest.json that older
// versions of docker load need.
func (r *release) writeImage(p platform) error {
	base, err := baseLayer()
	if err != nil {
		return err
	}
	program := tree{}
	if err := program.addFile("jetmesh", r.binaries[p]); err != nil {
		return err
	}
	for name, f := range r.common {
		if strings.HasPrefix(name, "licenses/") || name == "deploy/LICENSE" {
			program["usr/share/doc/jetmesh/"+strings.TrimPrefix(name, "deploy/")] = f
		}
	}
	img := mutate.MediaType(empty.Image, types.OCIManifestSchema1)
	img = mutate.ConfigMediaType(img, types.OCIConfigJSON)
	for _, t := range []tree{base, program} {
		layer, err := r.layer(t)
		if err != nil {
			return err
		}
		history := v1.History{Created: v1.Time{Time: r.time}, CreatedBy: "jetmesh release"}
		if img, err = mutate.Append(img, mutate.Addendum{Layer: layer, History: history, MediaType: types.OCILayer}); err != nil {
			return err
		}
	}
	config, err := img.ConfigFile()
	if err != nil {
		return err
	}
	config = config.DeepCopy()
	config.OS = p.system
	config.Architecture = p.arch
	config.Created = v1.Time{Time: r.time}
	config.Config = v1.Config{
		Entrypoint: []string{"/jetmesh"}, Cmd: []string{"serve"}, User: nobody, WorkingDir: "/",
		Labels: map[string]string{"org.opencontainers.image.version": r.version, "org.opencontainers.image.revision": r.commit},
	}
	if img, err = mutate.ConfigFile(img, config); err != nil {
		return err
	}
	return r.saveImage(img, r.name(p)+".oci.tar")
}

func (r *release) layer(t tree) (v1.Layer, error) {
	var data bytes.Buffer
	if err := t.writeTar(&data, r.time); err != nil {
		return nil, err
	}
	return tarball.LayerFromOpener(func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(data.Bytes())), nil },
		tarball.WithMediaType(types.OCILayer))
}

func (r *release) saveImage(img v1.Image, name string) error {
	dir, err := os.MkdirTemp(r.work, "image-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	tag := "jetmesh:" + r.version
	saved, err := layout.Write(dir, empty.Index)
	if err != nil {
		return err
	}
	annotations := map[string]string{"io.containerd.image.name": "docker.io/library/" + tag, "org.opencontainers.image.ref.name": r.version}
	if err := saved.AppendImage(img, layout.WithAnnotations(annotations)); err != nil {
		return err
	}
	manifest, err := img.Manifest()
	if err != nil {
		return err
	}
	blob := func(h v1.Hash) string { return "blobs/" + h.Algorithm + "/" + h.Hex }
	old := tarball.Descriptor{Config: blob(manifest.Config.Digest), RepoTags: []string{tag}}
	for _, l := range manifest.Layers {
		old.Layers = append(old.Layers, blob(l.Digest))
	}
	data, err := json.Marshal(tarball.Manifest{old})
	if err != nil {
		return err
	}
	contents := tree{"manifest.json": file{data: data}}
	if err := contents.addFolder("", dir); err != nil {
		return err
	}
	return r.create(name, func(w io.Writer) error { return contents.writeTar(w, r.time) })
}

// baseLayer returns the system files that a static binary needs: CA certificates, time zones, and user names.
func baseLayer() (tree, error) {
	t := tree{
		"etc/passwd": file{data: []byte("root:x:0:0:root:/:/sbin/nologin\nnobody:x:65534:65534:nobody:/:/sbin/nologin\n")},
		"etc/group":  file{data: []byte("root:x:0:\nnobody:x:65534:\n")},
	}
	var roots bytes.Buffer
	for root := range bundle.Roots() {
		if root.Constraint != nil {
			continue // a PEM bundle cannot express this root's trust constraint
		}
		if err := pem.Encode(&roots, &pem.Block{Type: "CERTIFICATE", Bytes: root.Certificate}); err != nil {
			return nil, err
		}
	}
	t["etc/ssl/certs/ca-certificates.crt"] = file{data: roots.Bytes()}
	goroot, err := output(context.Background(), ".", nil, "go", "env", "GOROOT")
	if err != nil {
		return nil, err
	}
	zones, err := zip.OpenReader(filepath.Join(goroot, "lib", "time", "zoneinfo.zip"))
	if err != nil {
		return nil, err
	}
	defer zones.Close()
	for _, f := range zones.File {
		if f.FileInfo().IsDir() {
			continue
		}
		in, err := f.Open()
		if err != nil {
			return nil, err
		}
		data, err := io.ReadAll(in)
		in.Close()
		if err != nil {
			return nil, err
		}
		t["usr/share/zoneinfo/"+f.Name] = file{data: data}
	}
	return t, nil
}
