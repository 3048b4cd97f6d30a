package main

import (
	"compress/gzip"
	"crypto/sha256"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// name returns an artifact's file name without its extension, such as jetmesh_v0.2.0_linux_amd64.
func (r *release) name(p platform) string {
	return strings.Join([]string{"jetmesh", r.version, p.system, p.arch}, "_")
}

// create writes an artifact to a temporary file, and renames the file once it is complete.
func (r *release) create(name string, write func(io.Writer) error) error {
	f, err := os.CreateTemp(r.out, name+".*.tmp")
	if err != nil {
		return err
	}
	defer os.Remove(f.Name())
	defer f.Close()
	if err := write(f); err != nil {
		return err
	}
	if err := f.Chmod(0o644); err != nil {
		return err
	}
	if err := f.Close(); err != nil {
		return err
	}
	r.created = append(r.created, name)
	return os.Rename(f.Name(), filepath.Join(r.out, name))
}

// contents returns the files of a platform's archive: the source tree, plus the binary at bin/jetmesh.
func (r *release) contents(p platform) (tree, error) {
	t := maps.Clone(r.common)
	return t, t.addFile("bin/jetmesh", r.binaries[p])
}

func (r *release) writeArchive(p platform) error {
	contents, err := r.contents(p)
	if err != nil {
		return err
	}
	archive := tree{}
	for name, f := range contents {
		archive[r.name(p)+"/"+name] = f
	}
	return r.create(r.name(p)+".tar.gz", func(w io.Writer) error {
		compressed := gzip.NewWriter(w)
		if err := archive.writeTar(compressed, r.time); err != nil {
			return err
		}
		return compressed.Close()
	})
}

// writeSums writes SHA256SUMS for this run's artifacts, in the format of sha256sum -c.
func (r *release) writeSums() error {
	var sums strings.Builder
	for _, name := range slices.Sorted(slices.Values(r.created)) {
		f, err := os.Open(filepath.Join(r.out, name))
		if err != nil {
			return err
		}
		hash := sha256.New()
		_, err = io.Copy(hash, f)
		f.Close()
		if err != nil {
			return err
		}
		fmt.Fprintf(&sums, "%x  %s\n", hash.Sum(nil), name)
	}
	return r.create("SHA256SUMS", func(w io.Writer) error {
		_, err := io.WriteString(w, sums.String())
		return err
	})
}
