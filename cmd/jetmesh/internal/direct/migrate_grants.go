package direct

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/jackc/pgx/v5"
	"github.com/spf13/cobra"

	"jetmesh/cmd/jetmesh/internal/operate"
	"jetmesh/cmd/jetmesh/internal/settings"
	"jetmesh/internal/pg/pgrights"
	"jetmesh/internal/pg/readcommitted"
	"jetmesh/outbox"
)

func newMigrateGrants(s *settings.Settings) *cobra.Command {
	var apply bool
	kinds := []string{pgrights.Service, pgrights.Relay, pgrights.Operator, pgrights.Doctor}
	cmd := &cobra.Command{Use: "grants service|relay|operator|doctor USER", Short: "Print or apply the grants that a database user needs",
		Args: settings.CheckArgs(cobra.ExactArgs(2)), ValidArgs: kinds,
		Long: `Print the grants that a database user needs, or run them with --apply. Repeat it after each upgrade.

  service   writes events, and runs handlers, sagas and flows
  relay     the roles relay and saga of jetmesh serve, unless their user owns the schema
  operator  the role admin of jetmesh serve, with erase and doctor
  doctor    only reads, for jetmesh doctor

--apply needs the --database-url of the schema's owner. Printing needs no database.`,
		Example: "  jetmesh migrate grants service shop --apply\n  jetmesh migrate grants operator mesh_admin > grants.sql",
		RunE: func(cmd *cobra.Command, args []string) error {
			kind, user := args[0], args[1]
			switch {
			case pgrights.Grants(kind) == nil:
				return settings.NewUsageError(fmt.Errorf("the kind of user must be service, relay, operator or doctor, not %q", settings.Shorten(kind)))
			case user == "" || user == "public":
				return settings.NewUsageError(errors.New("which user? Give the name of a role in Postgres"))
			case apply:
				return applyGrants(s, cmd, kind, user)
			}
			return printGrants(cmd.OutOrStdout(), s.Schema, kind, user)
		}}
	cmd.Flags().BoolVar(&apply, "apply", false, "run the statements instead of printing them")
	settings.CommandLineOnly(cmd, "apply")
	return cmd
}

func monitorGrant(user string) string {
	return "grant pg_monitor to " + pgx.Identifier{user}.Sanitize() + ";"
}

func printGrants(w io.Writer, schema, kind, user string) error {
	text := ""
	for _, g := range pgrights.Grants(kind) {
		if g.Purpose != "" {
			text += "-- " + g.Purpose + "\n"
		}
		for line := range strings.SplitSeq(g.SQL(schema, user), "\n") {
			text += operate.Wrap(line, 2, operate.Width(w)) + "\n"
		}
	}
	if pgrights.NeedsMonitor(kind) {
		text += "-- for doctor to see other sessions; this one needs a superuser\n" + monitorGrant(user) + "\n"
	}
	_, err := io.WriteString(w, text)
	return err
}

func applyGrants(s *settings.Settings, cmd *cobra.Command, kind, user string) error {
	ctx := cmd.Context()
	conn, err := s.ConnectDB(ctx)
	if err != nil {
		return err
	}
	defer conn.Close(context.Background())
	if err := outbox.Schema(s.Schema).ValidateMigrations(ctx, conn); err != nil {
		return err
	}
	if _, err := grant(cmd, conn, s.Schema, kind, user); err != nil {
		return err
	}
	_, err = fmt.Fprintf(cmd.OutOrStdout(), "%s has the grants for the kind %s in schema %s\n", user, kind, s.Schema)
	return err
}

// lockMigrations takes the lock of a schema's migrations. Without it, Postgres fails a grant while another session
// changes the same table or function.
const lockMigrations = `select pg_advisory_xact_lock(hashtextextended('jetmesh.migrate.' || $1::text, 0))`

const selectPrivileges = `
select concat(nspacl,
	(select string_agg(relacl::text, '' order by oid) from pg_class where relnamespace = n.oid),
	(select string_agg(proacl::text, '' order by oid) from pg_proc where pronamespace = n.oid))
from pg_namespace n where nspname = $1`

// grant gives a user the grants of a kind, and reports whether the user lacked any.
func grant(cmd *cobra.Command, conn *pgx.Conn, schema, kind, user string) (changed bool, err error) {
	ctx := cmd.Context()
	var before, after string
	err = pgx.BeginTxFunc(ctx, conn, readcommitted.Options, func(tx pgx.Tx) error {
		// For a user who may read a table but does not own it, Postgres grants nothing and only warns.
		var foreign string
		err := tx.QueryRow(ctx, `select coalesce(min(relname::text), '') from pg_class c join pg_namespace n on n.oid = relnamespace
			where nspname = $1 and relkind = 'r' and not (pg_has_role(relowner, 'usage') and pg_has_role(nspowner, 'usage'))`, schema).Scan(&foreign)
		if err != nil {
			return err
		}
		if foreign != "" {
			return fmt.Errorf("this user does not own %s.%s and its schema: give the owner's --database-url, or a superuser's; "+
				"if another user has run a migration, first run `reassign owned by THAT_USER to THE_OWNER`", schema, foreign)
		}
		if _, err := tx.Exec(ctx, lockMigrations, schema); err != nil {
			return err
		}
		if err := tx.QueryRow(ctx, selectPrivileges, schema).Scan(&before); err != nil {
			return err
		}
		for _, g := range pgrights.Grants(kind) {
			if _, err := tx.Exec(ctx, g.SQL(schema, user)); err != nil {
				return err
			}
		}
		return tx.QueryRow(ctx, selectPrivileges, schema).Scan(&after)
	})
	if err != nil {
		return false, fmt.Errorf("nothing was granted: %w", err)
	}
	monitors := func() (has bool) {
		return conn.QueryRow(ctx, `select pg_has_role($1, 'pg_monitor', 'usage')`, user).Scan(&has) == nil && has
	}
	if !pgrights.NeedsMonitor(kind) || monitors() {
		return before != after, nil
	}
	_, err = conn.Exec(ctx, monitorGrant(user))
	if err != nil && !monitors() { // another process may have been faster
		fmt.Fprintf(cmd.ErrOrStderr(), "warning: doctor cannot see other users' sessions until a superuser runs\n  %s\n", monitorGrant(user))
	}
	return before != after || err == nil, nil
}
