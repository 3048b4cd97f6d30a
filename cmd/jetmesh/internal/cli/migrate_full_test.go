//go:build full

package cli

import (
	"context"
	neturl "net/url"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/lab/testkit/pgtest"
)

func TestMigrateCommands(t *testing.T) {
	t.Parallel()
	url := pgtest.URL(t, nil)
	db := func(args ...string) (int, string, string) {
		t.Helper()
		return runCommand(t, append([]string{"migrate"}, append(args, "--database-url", url)...)...)
	}
	expect := func(wantCode int, wantOut, wantErr string, args ...string) {
		t.Helper()
		code, out, errs := db(args...)
		if code != wantCode || !strings.Contains(strings.Join(strings.Fields(out), " "), wantOut) || !strings.Contains(errs, wantErr) {
			t.Errorf("migrate %v: code %d, stdout %q, stderr %q", args, code, out, errs)
		}
	}
	expect(exitOK, "takeover no", "", "status")
	expect(exitFailure, "", "jetmesh migrate up", "validate")
	expect(exitOK, "takeover 2", "", "up") // the year
	expect(exitOK, "at this program's version", "", "validate")
	expect(exitUsage, "", "--to", "down")
	expect(exitOK, "takeover no", "", "down", "--to", "0")
	expect(exitOK, "VERSION", "", "up", "--schema", "billing")
	expect(exitUsage, "", "--schema must be", "up", "--schema", "Bad Name")

	u, err := neturl.Parse(url) // as serve may need it
	if err != nil {
		t.Fatal(err)
	}
	q := u.Query()
	q.Set("pool_max_conns", "20")
	u.RawQuery = q.Encode()
	if code, _, errs := runCommand(t, "migrate", "status", "--database-url", u.String()); code != exitOK {
		t.Errorf("with a pool's parameter: code %d, %s", code, errs)
	}

	_, sql, _ := runCommand(t, "migrate", "sql", "--schema", "shop")
	conn, err := pgx.Connect(t.Context(), url)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close(context.Background())
	if _, err := conn.Exec(t.Context(), sql); err != nil {
		t.Fatal(err)
	}
	expect(exitOK, "schema shop is at", "", "validate", "--schema", "shop")
}
