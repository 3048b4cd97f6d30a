package pgrights

import (
	"context"
	"errors"
	"fmt"

	"github.com/jackc/pgerrcode"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
)

// requiredGrants lists the privileges that each role needs for its main work. The tables of optional features are
// left out, because a user who lacks their grants must still become ready.
var requiredGrants = map[string][]string{
	"relay": {"select meta", "update meta", "select outbox", "update outbox", "delete outbox", "select outbox_seq_seq",
		"select outbox_attempt", "insert outbox_attempt", "delete outbox_attempt", "select inbox", "delete inbox", "select tap", "update tap"},
	"saga":  {"select meta", "select outbox", "insert outbox", "select saga", "update saga", "delete saga", "select saga_step", "update saga_step"},
	"admin": {"select meta", "select outbox", "update outbox", "select outbox_attempt", "select saga", "select saga_step"},
	// erase is no role of serve: an admin server checks these grants before each erasure.
	"erase": {"select outbox", "update outbox", "select outbox_attempt", "update outbox_attempt", "select scheduled", "delete scheduled",
		"select topic_event", "update topic_event", "select topic_scheduled", "delete topic_scheduled", "select topic_subscriber", "update topic_subscriber",
		"select flow", "update flow", "select tap"},
}

const missingGrantsSQL = `
select coalesce(string_agg(distinct privilege || ' on ' || $1 || '.' || relation, ', '), '')
from unnest($2::text[]) need, split_part(need, ' ', 1) privilege, split_part(need, ' ', 2) relation, to_regclass(format('%I.%I', $1::text, relation)) id
where not case privilege when 'delete' then has_table_privilege(id, privilege) else has_any_column_privilege(id, privilege) end`

// MissingGrants returns the grants that the user lacks for the roles, as "update on mesh.meta, …", or "" if it has them
// all.
func MissingGrants(ctx context.Context, conn *pgx.Conn, schema string, roles []string) (grants string, err error) {
	var all []string
	for _, role := range roles {
		all = append(all, requiredGrants[role]...)
	}
	if len(all) == 0 {
		return "", nil
	}
	if err := conn.QueryRow(ctx, missingGrantsSQL, schema, all).Scan(&grants); err != nil {
		return "", fmt.Errorf("look up the user's grants: %w", err)
	}
	return grants, nil
}

// DescribeDenial describes a Postgres permission or login error, and returns "" for any other error. The text names no
// user or host, because health probes are unauthenticated.
func DescribeDenial(err error) string {
	pg, ok := errors.AsType[*pgconn.PgError](err)
	switch {
	case ok && pg.Code == pgerrcode.InsufficientPrivilege:
		return "the database user lacks a grant: " + pg.Message
	case ok && (pg.Code == pgerrcode.InvalidAuthorizationSpecification || pg.Code == pgerrcode.InvalidPassword):
		return "the database refuses the login: check user, password and pg_hba.conf"
	}
	return ""
}
