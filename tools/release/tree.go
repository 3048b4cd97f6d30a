package main

import (
	"archive/tar"
	"io"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"time"
)

// tree holds the files of an archive or an image layer, by slash-separated path.
type tree map[string]file

type file struct {
	data       []byte
	executable bool
}

func (t tree) addFile(name, from string) error {
	info, err := os.Stat(from)
	if err != nil {
		return err
	}
	data, err := os.ReadFile(from)
	t[name] = file{data, info.Mode()&0o100 != 0}
	return err
}

// addFolder adds all files below the folder from, under the path name.
func (t tree) addFolder(name, from string) error {
	return filepath.WalkDir(from, func(p string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		rel, err := filepath.Rel(from, p)
		if err != nil {
			return err
		}
		return t.addFile(path.Join(name, filepath.ToSlash(rel)), p)
	})
}

// folders returns all parent folders of the tree's files, sorted.
func (t tree) folders() []string {
	all := map[string]bool{}
	for name := range t {
		for dir := path.Dir(name); dir != "." && !all[dir]; dir = path.Dir(dir) {
			all[dir] = true
		}
	}
	return slices.Sorted(maps.Keys(all))
}

// writeTar writes a reproducible tar archive: entries are sorted, owned by root, and have the same modification time.
func (t tree) writeTar(w io.Writer, modified time.Time) error {
	out := tar.NewWriter(w)
	for _, dir := range t.folders() {
		if err := out.WriteHeader(&tar.Header{Typeflag: tar.TypeDir, Name: dir + "/", Mode: 0o755, ModTime: modified}); err != nil {
			return err
		}
	}
	for _, name := range slices.Sorted(maps.Keys(t)) {
		f := t[name]
		h := &tar.Header{Typeflag: tar.TypeReg, Name: name, Mode: 0o644, Size: int64(len(f.data)), ModTime: modified}
		if f.executable {
			h.Mode = 0o755
		}
		if err := out.WriteHeader(h); err != nil {
			return err
		}
		if _, err := out.Write(f.data); err != nil {
			return err
		}
	}
	return out.Close()
}

// writeTo writes the tree's files below dir.
func (t tree) writeTo(dir string) error {
	for name, f := range t {
		mode := fs.FileMode(0o644)
		if f.executable {
			mode = 0o755
		}
		target := filepath.Join(dir, filepath.FromSlash(name))
		if err := os.MkdirAll(filepath.Dir(target), 0o755); err != nil {
			return err
		}
		if err := os.WriteFile(target, f.data, mode); err != nil {
			return err
		}
	}
	return nil
}
