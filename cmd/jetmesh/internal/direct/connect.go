package direct

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/nats-io/nats.go"
	"github.com/spf13/cobra"

	"jetmesh/cmd/jetmesh/internal/operate"
	"jetmesh/cmd/jetmesh/internal/settings"
	"jetmesh/internal/engine/bus"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/operator"
	"jetmesh/internal/operator/topics"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// withMesh connects to NATS, calls do with the mesh, and closes the connection.
func withMesh(s *settings.Settings, cmd *cobra.Command, do func(ctx context.Context, m *mesh.Mesh) error) error {
	log := s.Logger(cmd.ErrOrStderr())
	connecting, cancel := context.WithTimeout(cmd.Context(), settings.ConnectTimeout)
	defer cancel()
	nc, err := s.ConnectNATS(connecting, log)
	if err != nil {
		return err
	}
	defer nc.Close()
	m, err := mesh.New(nc, mesh.Config{Prefix: s.Prefix, Domain: s.NATS.Domain, Logger: log})
	if err != nil {
		return err
	}
	defer copyAudit(s, cmd, m)
	return adviseAdminUser(do(cmd.Context(), m))
}

// adviseAdminUser adds the advice to connect as the admin user to a NATS permission error.
func adviseAdminUser(err error) error {
	if denied := (*mesh.PermissionError)(nil); errors.As(err, &denied) {
		return fmt.Errorf("%w; this command needs the admin user of nats.conf, with the permissions that `jetmesh topology permissions` prints: give its URL in --nats-url or JETMESH_NATS_URL", err)
	}
	return err
}

// withMeshAndExitCodes is like withMesh, but uses the exit codes of the admin API's commands. Scripts then get the same
// codes from NATS and from the API.
func withMeshAndExitCodes(s *settings.Settings, cmd *cobra.Command, do func(ctx context.Context, m *mesh.Mesh) error) error {
	return toAPIError(withMesh(s, cmd, do))
}

// toAPIError gives an error the exit code and the JSON error code that the admin API would have produced.
func toAPIError(err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, mesh.ErrNoSubscription), errors.Is(err, topics.ErrNotSubscribed):
		return operate.NotFound(err.Error())
	case errors.Is(err, meshtype.ErrInUse), errors.Is(err, operator.ErrRelayWorks), errors.Is(err, outbox.ErrCopy),
		errors.As(err, new(*mesh.ChangeError)), errors.As(err, new(*operator.AdoptionError)):
		return operate.Conflict(err.Error())
	case errors.As(err, new(*mesh.FieldError)):
		return settings.NewUsageError(err)
	case errors.Is(err, nats.ErrAuthorization), errors.Is(err, nats.ErrPermissionViolation):
		return operate.Denied(err.Error())
	case bus.Unreachable(err):
		return operate.Unreachable(err.Error())
	}
	return err
}

// withOperator connects to Postgres and NATS, and calls do with an operator for the outbox. It refuses a replaced
// database, before do can ask or report anything about its outdated rows.
func withOperator(s *settings.Settings, cmd *cobra.Command, do func(context.Context, operator.Operator) error) error {
	return withUncheckedOperator(s, cmd, func(ctx context.Context, op operator.Operator) error {
		if err := op.RefuseReplaced(ctx); err != nil {
			return err
		}
		return do(ctx, op)
	})
}

// withUncheckedOperator is like withOperator, but accepts a replaced database.
func withUncheckedOperator(s *settings.Settings, cmd *cobra.Command, do func(context.Context, operator.Operator) error) error {
	pool, err := s.Pool(cmd.Context(), 1)
	if err != nil {
		return err
	}
	defer pool.Close()
	return withMeshAndExitCodes(s, cmd, func(ctx context.Context, m *mesh.Mesh) error {
		return do(ctx, operator.Operator{DB: pool, Mesh: m, Schema: operator.Schema(s.Schema)})
	})
}

// extraDatabases opens the additional databases that flags such as --inbox-url name, and collects the errors.
type extraDatabases struct {
	pools []*pgxpool.Pool
	err   error
}

// open connects to the database in value, which is URL, URL#SCHEMA or #SCHEMA. An omitted part stays zero in the
// result.
func (all *extraDatabases) open(ctx context.Context, s *settings.Settings, flag, value string) (d operator.Database) {
	other := *s
	other.DatabaseURL = value
	if i := strings.LastIndex(value, "#"); i >= 0 && outbox.Schema(value[i+1:]).Check() == nil {
		other.DatabaseURL = value[:i]
		d.Schema = operator.Schema(value[i+1:])
	}
	if other.DatabaseURL == "" {
		return d
	}
	pool, err := other.Pool(ctx, 1)
	if err != nil {
		all.err = errors.Join(all.err, fmt.Errorf("%s: %w", flag, err))
		return d
	}
	d.DB = pool
	all.pools = append(all.pools, pool)
	return d
}

func (all *extraDatabases) close() {
	for _, pool := range all.pools {
		pool.Close()
	}
}
