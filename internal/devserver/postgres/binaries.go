package postgres

import (
	"cmp"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
)

// ErrNoBinaries means that no PostgreSQL server is installed where FindBinaries looks.
var ErrNoBinaries = errors.New("postgres: no PostgreSQL server is installed on this machine: " +
	"install the package postgresql (`apt-get install postgresql` or `brew install postgresql`; " +
	"without root, `conda install -c conda-forge postgresql`), " +
	"or set JETMESH_DATABASE_URL to a server you have")

// installDirs are glob patterns of the folders where packages install the binaries without adding them to PATH.
// scripts/postgres.sh has the same list.
var installDirs = []string{
	"/usr/lib/postgresql/*/bin",
	"/usr/pgsql-*/bin",
	"/opt/homebrew/opt/postgresql@*/bin",
	"/usr/local/opt/postgresql@*/bin",
	"/Applications/Postgres.app/Contents/Versions/*/bin",
	"/usr/local/pgsql/bin",
}

// FindBinaries returns the folder that holds initdb and postgres. It tries PATH first, then the newest version in the
// install folders of Debian, Red Hat, Homebrew, Postgres.app and the source build. It returns ErrNoBinaries if there is
// none.
func FindBinaries() (dir string, err error) {
	found := installedBinDirs(installDirs)
	if len(found) == 0 {
		return "", ErrNoBinaries
	}
	return found[0], nil
}

// installedBinDirs lists every folder with both binaries, the preferred one first.
func installedBinDirs(places []string) []string {
	var dirs []string
	for _, place := range places {
		match, _ := filepath.Glob(place) // the patterns are constant and valid
		dirs = append(dirs, match...)
	}
	slices.SortStableFunc(dirs, func(a, b string) int {
		return cmp.Compare(pathVersion(b), pathVersion(a))
	})
	// PATH often holds symlinks into one of the install folders. Resolve them, because the server finds its other files
	// relative to its real location.
	if path, err := exec.LookPath("postgres"); err == nil {
		if path, err = filepath.EvalSymlinks(path); err == nil {
			dirs = slices.Insert(dirs, 0, filepath.Dir(path))
		}
	}
	var found []string
	for _, dir := range dirs {
		if !slices.Contains(found, dir) && executable(dir, "initdb") && executable(dir, "postgres") {
			found = append(found, dir)
		}
	}
	return found
}

func executable(dir, name string) bool {
	_, err := exec.LookPath(filepath.Join(dir, name))
	return err == nil
}

var digitsPattern = regexp.MustCompile(`\d+(\.\d+)?`)

// pathVersion returns the version in a path such as /usr/lib/postgresql/15/bin, or 0.
func pathVersion(path string) float64 {
	v, _ := strconv.ParseFloat(digitsPattern.FindString(path), 64)
	return v
}

var versionLine = regexp.MustCompile(`PostgreSQL\) (\d+)`)

// majorVersion runs `postgres --version` as the server's user and in the server's folder, so that permission problems
// show up early.
func (o *systemUser) majorVersion(dir, bin string) (string, error) {
	cmd := exec.Command(filepath.Join(bin, "postgres"), "--version")
	cmd.Dir = dir
	cmd.Env = environment()
	cmd.SysProcAttr = attributes(o, 0)
	out, err := cmd.Output()
	if o.dropRoot && errors.Is(err, os.ErrPermission) {
		for _, path := range []string{dir, bin} {
			if err := o.checkAccess(path); err != nil {
				return "", err
			}
		}
	}
	if err != nil {
		return "", err
	}
	m := versionLine.FindSubmatch(out)
	if m == nil {
		return "", errors.New(cmd.Path + " --version answers " + strconv.Quote(string(out)))
	}
	return string(m[1]), nil
}
