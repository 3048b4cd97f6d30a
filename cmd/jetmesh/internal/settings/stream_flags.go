package settings

import (
	"github.com/spf13/pflag"

	"jetmesh/mesh"
)

// RegisterTopology adds the flags for the replicas and sizes of new streams.
func RegisterTopology(flags *pflag.FlagSet, t *mesh.Topology) {
	flags.IntVar(&t.Replicas, "replicas", 0, "replicas of the streams to create: 1 or 3 (default: same as existing streams, or 3 on a cluster)")
	flags.Int64Var(&t.MaxBytes, "max-bytes", 0, "size of the events stream to create, in bytes (default 4 GiB)")
	flags.Int64Var(&t.MaxCommandBytes, "max-command-bytes", 0, "size of the commands bucket to create, in bytes (default 512 MiB)")
	flags.DurationVar(&t.AuditRetention, "audit-retention", 0, "retention of the audit stream to create (default 8760h)")
}

// RegisterBackupKey adds --backup-key, which the admin role and `topology restore` share.
func RegisterBackupKey(flags *pflag.FlagSet, to *string) {
	flags.StringVar(to, "backup-key", "", "encrypts the secrets of webhook endpoints and rules in their copy in Postgres: 32 bytes in base64, from openssl rand -base64 32; set JETMESH_BACKUP_KEY rather than this (default: none, and new secrets are refused)")
}
