//go:build full

package schema_test

import (
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
)

func TestEveryTriggerAndKeyIsASafeguard(t *testing.T) {
	t.Parallel()
	d := emptyDatabase(t)
	must(t, d.migrate())
	missing := func() (text string) {
		must(t, d.conn.QueryRow(t.Context(), `select array_to_string(mesh.missing_safeguards(), '; ')`).Scan(&text))
		return text
	}
	d.exec(`reindex table concurrently mesh.outbox`)
	d.exec(`alter index mesh.inbox_pkey rename to any_name; alter table mesh.inbox enable always trigger second_note`)
	if got := missing(); got != "" {
		t.Fatalf("a whole schema: %s", got)
	}
	for change, want := range d.pairs(`
		select format(change, tgname, c.oid::regclass), format('trigger %s of table %s is %s', tgname, relname, state)
		from pg_trigger join pg_class c on c.oid = tgrelid,
			(values ('drop trigger %s on %s', 'missing'), ('alter table %2$s disable trigger %1$s', 'disabled')) changes (change, state)
		where not tgisinternal
		union all
		select 'drop index ' || indexrelid::regclass, format('a unique index of table %s is missing', relname)
		from pg_index join pg_class c on c.oid = indrelid where indisunique and not indisprimary and relnamespace = 'mesh'::regnamespace`) {
		d.exec(`begin; ` + change)
		if got := missing(); got != want {
			t.Errorf("%s: got %q, want %q", change, got, want)
		}
		d.exec(`rollback`)
	}
}

func TestSessionThatHasCheckedTheInboxNoticesAChange(t *testing.T) {
	t.Parallel()
	d := emptyDatabase(t)
	must(t, d.migrate())
	admin, err := pgx.ConnectConfig(t.Context(), d.conn.Conn().Config())
	must(t, err)
	defer admin.Close(t.Context())
	for _, state := range []string{"enable", "disable", "enable"} {
		_, err := admin.Exec(t.Context(), `alter table mesh.inbox `+state+` trigger second_note`)
		must(t, err)
		for range 10 {
			_, err := d.conn.Exec(t.Context(), `select from mesh.inbox where mesh.check_inbox() and $1`, true)
			if refused := err != nil && strings.Contains(err.Error(), "second_note of table inbox is disabled"); refused != (state == "disable") || err != nil && !refused {
				t.Fatalf("after %s: got %v", state, err)
			}
		}
	}
}
