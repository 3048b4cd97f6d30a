package cli

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"jetmesh/internal/obs/version"
	"jetmesh/outbox"
)

// The module examples/recipes gives the files to the real tools.
func TestMigrateSQLWritesFiles(t *testing.T) {
	t.Parallel()
	newest := version.Schema
	install := fmt.Sprintf("_jetmesh-mesh-v%d-install", newest)
	for _, c := range []struct {
		name, has, args string
		code            int
		want            string // a pattern for the new files' names, or for the error
	}{
		{"new folder", "", "--format goose", exitOK, "^00001" + install + ".sql$"},
		{"pair", "", "--format golang-migrate", exitOK, "^000001" + install + ".up.sql 000001" + install + ".down.sql$"},
		{"next number", "007_users.sql 012_fill.go notes.sql", "--format goose", exitOK, "^013_"},
		{"given number", "007_users.sql", "--format goose --number 42", exitOK, "^042_"},
		{"timestamps", "29990101120058_a.sql", "--format goose --above 13", exitOK, `^29990101120059_\S+ 29990101120100_`},
		{"old timestamps", "20010101120000_a.sql", "--format goose", exitOK, `^20[2-9]\d{11}_`},
		{"upgrade", "4_jetmesh-mesh-v13-install.sql", "--format goose", exitOK, "^5_jetmesh-mesh-v14-unowned.sql 6_"},
		{"other schema", "4" + install + ".sql", "--format goose --schema shop", exitOK, `^5_jetmesh-shop-v\d+-install.sql$`},
		{"up to date", "4" + install + ".sql", "--format goose", exitOK, "^$"},
		{"taken number", "4_a.sql", "--format goose --number 4", exitUsage, "--number must be above 4, the number of .*4_a.sql"},
		{"passed number", "9_a.up.sql", "--format golang-migrate --number 4", exitUsage, "--number must be above 9"},
		{"number zero", "", "--format goose --number 0", exitUsage, "--number must be"},
		{"versions twice", "4" + install + ".sql", "--format goose --above 3", exitUsage, "--above is 3, but"},
		{"unknown version", "", "--format goose --above 9999", exitUsage, "--above must be"},
		{"other tool", "1_a.up.sql", "--format goose", exitUsage, "--format is goose, but"},
		{"unknown tool", "", "--format flyway", exitUsage, "goose or golang-migrate"},
		{"no format", "", "", exitUsage, "need --format"},
		{"no folder", "", "--format goose --dir=", exitUsage, "--dir is required"},
	} {
		t.Run(c.name, func(t *testing.T) {
			dir, has := filepath.Join(t.TempDir(), "migrations"), strings.Fields(c.has)
			for _, name := range has {
				if err := errors.Join(os.MkdirAll(dir, 0o755), os.WriteFile(filepath.Join(dir, name), []byte("mine"), 0o644)); err != nil {
					t.Fatal(err)
				}
			}
			code, out, errs := runCommand(t, append([]string{"migrate", "sql", "--dir", dir}, strings.Fields(c.args)...)...)
			printed := strings.Fields(strings.ReplaceAll(out, dir+string(filepath.Separator), ""))
			got := strings.Join(printed, " ")
			if c.code != exitOK {
				got = errs
			}
			if code != c.code || !regexp.MustCompile(c.want).MatchString(got) {
				t.Errorf("got code %d, stdout %q, stderr %q; want %d and %s", code, out, errs, c.code, c.want)
			}
			if all, _ := os.ReadDir(dir); len(all) != len(has)+len(printed) {
				t.Errorf("the folder has %d files, want %d old and %d new ones", len(all), len(has), len(printed))
			}
			for _, name := range has {
				if text, err := os.ReadFile(filepath.Join(dir, name)); string(text) != "mine" {
					t.Errorf("%s has %.40q, %v; want it unchanged", name, text, err)
				}
			}
		})
	}
	want, err := outbox.DefaultSchema.MigrationSQL(13)
	if _, got, _ := runCommand(t, "migrate", "sql", "--above", "13"); got != want || err != nil {
		t.Errorf("without --format: got %.80q, want %.80q, %v", got, want, err)
	}
}

func TestErrorsShowNoPasswordAndNameTheSetting(t *testing.T) {
	t.Parallel()
	setVariable(t, "JETMESH_DATABASE_URL", "")
	setVariable(t, "DATABASE_URL", "")
	setVariable(t, "JETMESH_NATS_URL", "")
	for _, c := range []struct {
		args []string
		code int
		want string
	}{
		{[]string{"migrate", "up"}, exitUsage, "JETMESH_DATABASE_URL"},
		{[]string{"serve"}, exitUsage, "JETMESH_DATABASE_URL"},
		{[]string{"migrate", "up", "--database-url", "postgres://u:s3cret@127.0.0.1:1/db"}, exitFailure, "connect to Postgres"},
		{[]string{"migrate", "up", "--database-url", "postgres://u:s3cret@[bad"}, exitUsage, "postgres://user:password@host"},
		{[]string{"migrate", "up", "--database-url", "postgres://u:s3cret@h:99999999/db"}, exitUsage, ""},
		{[]string{"serve", "--log-level", "loud"}, exitUsage, "--log-level"},
		{[]string{"serve", "--nonsense"}, exitUsage, "nonsense"},
		{[]string{"nonsense"}, exitUsage, "nonsense"},
		{[]string{"migrate", "up", "extra"}, exitUsage, "extra"},
	} {
		code, _, errs := runCommand(t, c.args...)
		if code != c.code || !strings.Contains(errs, c.want) || strings.Contains(errs, "s3cret") {
			t.Errorf("%v: code %d, stderr %q", c.args, code, errs)
		}
	}
}
