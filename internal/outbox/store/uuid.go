package store

import (
	"fmt"
	"slices"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5/pgtype"

	"jetmesh/mesh"
)

func CheckUUID(field, s string) error {
	if id, err := uuid.Parse(s); err != nil || id.String() != s {
		return &mesh.FieldError{Field: field, Reason: fmt.Sprintf("must be a UUID in canonical form, not %.60q", s)}
	}
	return nil
}

// OnlyUUIDs returns the ids that are canonical UUIDs. No row has any other id.
func OnlyUUIDs(ids []string) []string {
	return slices.DeleteFunc(slices.Clone(ids), func(id string) bool { return CheckUUID("id", id) != nil })
}

// UUIDs converts ids to binary form, which saves pgx and Postgres from parsing text. It panics on an invalid id.
func UUIDs(ids []string) []pgtype.UUID {
	list := make([]pgtype.UUID, len(ids))
	for i, id := range ids {
		list[i] = pgtype.UUID{Bytes: uuid.MustParse(id), Valid: true}
	}
	return list
}

// IDPrefix returns the part of an id that a published event shares with its copies. [IDPrefixSQL] is that of the column id.
func IDPrefix(id string) string { return id[:min(len(id), 21)] }

const IDPrefixSQL = `left(id::text, 21)`
