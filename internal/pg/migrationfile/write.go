package migrationfile

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"
)

// Config says which files to write, and where.
type Config struct {
	Format Format
	Dir    string // created if it does not exist
	// Number is the first file's number; default: the next one in the folder.
	Number int64
	// Above is the version that the databases have; default: the newest one that the folder's files lead to.
	Above int
}

// A ConfigError reports a wrong field of [Config]. The field's name is in lower case.
type ConfigError struct{ Field, Problem string }

func (e *ConfigError) Error() string { return e.Field + " " + e.Problem }

// maxNumber leaves room for all files below the limit of both tools, which store a number as bigint.
const maxNumber = 1e18

// Write writes the files that bring the schema to the newest version, and returns their paths. It writes none if the
// folder is up to date, or if it fails. It never changes an existing file.
func Write(source Source, cfg Config) (paths []string, err error) {
	f, err := readFolder(cfg.Dir, source.Schema, cfg.Format)
	if err != nil {
		return nil, err
	}
	if err := cfg.check(f, len(source.Migrations)); err != nil {
		return nil, err
	}
	above := cmp.Or(cfg.Above, f.version)
	if above >= len(source.Migrations) {
		return nil, nil
	}
	if err := os.MkdirAll(cfg.Dir, 0o777); err != nil {
		return nil, err
	}
	number, digits := cmp.Or(cfg.Number, next(f.number, time.Now())), cmp.Or(f.digits, cfg.Format.digits())
	for _, s := range source.steps(above) {
		base := fmt.Sprintf("%0*d_jetmesh-%s-v%d-%s", digits, number, source.Schema, s.version, s.name)
		for _, file := range cfg.Format.files(base, source.Schema, s) {
			path := filepath.Join(cfg.Dir, file.name)
			if err := create(path, file.text); err != nil {
				for _, written := range paths {
					err = errors.Join(err, os.Remove(written))
				}
				return nil, err
			}
			paths = append(paths, path)
		}
		number = next(number, time.Time{})
	}
	return paths, nil
}

func (c Config) check(f folder, newest int) error {
	problem := func(field, format string, args ...any) error {
		return &ConfigError{field, fmt.Sprintf(format, args...)}
	}
	switch {
	case c.Format != Goose && c.Format != GolangMigrate:
		return problem("format", "must be %s or %s, not %q", Goose, GolangMigrate, c.Format)
	case c.Dir == "":
		return problem("dir", "is required: give the folder of your migrations")
	case f.foreign != "":
		return problem("format", "is %s, but %s is not named as that tool's files are", c.Format, filepath.Join(c.Dir, f.foreign))
	case c.Above < 0 || c.Above > newest:
		return problem("above", "must be a version from 0 to %d, not %d", newest, c.Above)
	case c.Above != 0 && c.Above < f.version:
		return problem("above", "is %d, but %s has the files up to version %d already: leave it out", c.Above, c.Dir, f.version)
	case c.Number < 0 || c.Number > maxNumber:
		return problem("number", "must be from 1 to %d, not %d", int64(maxNumber), c.Number)
	case c.Number != 0 && c.Number <= f.number: // golang-migrate would silently skip such a file
		return problem("number", "must be above %d, the number of %s", f.number, filepath.Join(c.Dir, f.last))
	}
	return nil
}

// create writes a new file, and fails if the path exists.
func create(path, text string) error {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o666)
	if err != nil {
		return err
	}
	_, err = f.WriteString(text)
	if err = errors.Join(err, f.Close()); err != nil {
		return errors.Join(err, os.Remove(path))
	}
	return nil
}
