package main

import (
	"cmp"
	"context"
	"debug/buildinfo"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/CycloneDX/cyclonedx-go"
)

// modulesOf returns the version of each module in a binary, by module path.
func modulesOf(binary string) (map[string]string, error) {
	info, err := buildinfo.ReadFile(binary)
	if err != nil {
		return nil, err
	}
	modules := map[string]string{}
	for _, m := range info.Deps {
		if m.Replace != nil {
			m = m.Replace
		}
		modules[m.Path] = m.Version
	}
	return modules, nil
}

var licence = regexp.MustCompile(`(?i)^((un)?licen[cs]e|copying|notice|patents)`)

// addLicences adds the licences of all modules in the binaries, of the standard library and of the console's libraries.
func (r *release) addLicences(ctx context.Context) error {
	goroot, err := output(ctx, r.dir, nil, "go", "env", "GOROOT")
	if err != nil {
		return err
	}
	folders := map[string]string{"std": goroot}
	for _, binary := range r.binaries {
		modules, err := modulesOf(binary)
		if err != nil {
			return err
		}
		args := []string{"list", "-m", "-f", "{{.Path}}\t{{.Dir}}"}
		for path := range modules {
			args = append(args, path)
		}
		list, err := output(ctx, r.dir, []string{"GOFLAGS=-mod=readonly", "GOWORK=off"}, "go", args...)
		if err != nil {
			return err
		}
		for line := range strings.Lines(list) {
			path, dir, _ := strings.Cut(strings.TrimSpace(line), "\t")
			folders[path] = dir
		}
	}
	errs := []error{r.common.addFile("licenses/console.txt", filepath.Join(r.dir, "internal", "console", "dist", "licenses.txt"))}
	for path, dir := range folders {
		entries, err := os.ReadDir(dir)
		if err != nil {
			return err
		}
		found := false
		for _, e := range entries {
			if e.Type().IsRegular() && licence.MatchString(e.Name()) {
				found = true
				errs = append(errs, r.common.addFile("licenses/"+path+"/"+e.Name(), filepath.Join(dir, e.Name())))
			}
		}
		if !found {
			errs = append(errs, fmt.Errorf("module %s has no licence", path))
		}
	}
	return errors.Join(errs...)
}

// writeSBOM writes a CycloneDX bill of materials for a platform's binary.
func (r *release) writeSBOM(p platform) error {
	info, err := buildinfo.ReadFile(r.binaries[p])
	if err != nil {
		return err
	}
	modules, err := modulesOf(r.binaries[p])
	if err != nil {
		return err
	}
	modules["std"] = "v" + strings.TrimPrefix(info.GoVersion, "go")
	component := func(kind cyclonedx.ComponentType, path, version string) cyclonedx.Component {
		url := "pkg:golang/" + path + "@" + version
		return cyclonedx.Component{BOMRef: url, Type: kind, Name: path, Version: version, PackageURL: url}
	}
	self := component(cyclonedx.ComponentTypeApplication, info.Main.Path, r.version)
	var parts []cyclonedx.Component
	var refs []string
	for path, version := range modules {
		part := component(cyclonedx.ComponentTypeLibrary, path, version)
		parts = append(parts, part)
		refs = append(refs, part.BOMRef)
	}
	slices.SortFunc(parts, func(a, b cyclonedx.Component) int { return cmp.Compare(a.BOMRef, b.BOMRef) })
	slices.Sort(refs)
	bom := cyclonedx.NewBOM()
	bom.Metadata = &cyclonedx.Metadata{Timestamp: r.time.Format("2006-01-02T15:04:05Z"), Component: &self}
	bom.Components = &parts
	bom.Dependencies = &[]cyclonedx.Dependency{{Ref: self.BOMRef, Dependencies: &refs}}
	return r.create(r.name(p)+".cdx.json", func(w io.Writer) error {
		return cyclonedx.NewBOMEncoder(w, cyclonedx.BOMFileFormatJSON).SetPretty(true).Encode(bom)
	})
}

// checkVulnerabilities runs govulncheck on each binary. The database comes from the module golang.org/x/vulndb, so
// update that module to learn of newer vulnerabilities.
func (r *release) checkVulnerabilities(ctx context.Context) error {
	tools := filepath.Join(r.repo, "tools")
	reports, err := output(ctx, tools, nil, "go", "list", "-m", "-f", "{{.Dir}}", "golang.org/x/vulndb")
	if err != nil {
		return err
	}
	db := filepath.Join(r.work, "vulndb")
	if _, err := output(ctx, tools, nil, "go", "tool", "indexdb", "-vulns", filepath.Join(reports, "data", "osv"), "-out", db); err != nil {
		return err
	}
	for _, p := range r.platforms {
		cmd := exec.CommandContext(ctx, "go", "tool", "govulncheck", "-db", "file://"+filepath.ToSlash(db), "-mode", "binary", r.binaries[p])
		cmd.Dir = tools
		if found, err := cmd.CombinedOutput(); err != nil {
			return fmt.Errorf("govulncheck, %s: %w\n%s", p, err, found)
		}
	}
	return nil
}
