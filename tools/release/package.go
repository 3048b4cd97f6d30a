package main

import (
	"io"
	"os"
	"path/filepath"

	"github.com/goreleaser/nfpm/v2"
	_ "github.com/goreleaser/nfpm/v2/deb"
	_ "github.com/goreleaser/nfpm/v2/rpm"
)

// writePackage builds a deb or an rpm from deploy/nfpm.yaml. The source paths there refer to the platform's archive.
func (r *release) writePackage(p platform, format string) error {
	contents, err := r.contents(p)
	if err != nil {
		return err
	}
	dir, err := os.MkdirTemp(r.work, "package-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	if err := contents.writeTo(dir); err != nil {
		return err
	}
	variables := map[string]string{"VERSION": r.version, "ARCH": p.arch}
	config, err := nfpm.ParseFileWithEnvMapping(filepath.Join(dir, "deploy", "nfpm.yaml"), func(name string) string { return variables[name] })
	if err != nil {
		return err
	}
	info, err := config.Get(format)
	if err != nil {
		return err
	}
	info.MTime = r.time
	info.RPM.BuildHost = "localhost"
	for _, c := range info.Contents {
		if c.Source != "" && c.Type != "symlink" {
			c.Source = filepath.Join(dir, c.Source)
		}
	}
	for _, script := range []*string{&info.Scripts.PreInstall, &info.Scripts.PostInstall, &info.Scripts.PreRemove, &info.Scripts.PostRemove} {
		if *script != "" {
			*script = filepath.Join(dir, *script)
		}
	}
	info = nfpm.WithDefaults(info)
	if err := nfpm.PrepareForPackager(info, format); err != nil {
		return err
	}
	packager, err := nfpm.Get(format)
	if err != nil {
		return err
	}
	return r.create(packager.ConventionalFileName(info), func(w io.Writer) error { return packager.Package(info, w) })
}
