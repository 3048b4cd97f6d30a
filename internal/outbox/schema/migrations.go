package schema

import "embed"

// Migrations has the folder migrations.
//
//go:embed migrations/*.sql
var Migrations embed.FS
