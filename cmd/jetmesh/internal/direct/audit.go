package direct

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/spf13/cobra"

	"jetmesh/admin"
	"jetmesh/admin/client"
	"jetmesh/cmd/jetmesh/internal/settings"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/operator"
	"jetmesh/internal/operator/topics"
	"jetmesh/internal/upkeep"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

const reasonFlag = "reason"

// withReason gives a command that writes to the audit log the flag --reason.
func withReason(cmd *cobra.Command) *cobra.Command {
	cmd.Flags().String(reasonFlag, "", "reason, for the audit log")
	settings.CommandLineOnly(cmd, reasonFlag)
	return cmd
}

// audited runs a change between two entries of the audit log, and refuses it if the first cannot be stored. e.Action is
// the id of the API's operation, or a name like one.
func audited(ctx context.Context, cmd *cobra.Command, m *mesh.Mesh, e client.AuditEntry, change func() error) error {
	e.Actor = shellActor()
	e.Reason = cmd.Flag(reasonFlag).Value.String()
	return admin.NewAudit(m).Record(ctx, e, func() (refused bool, err error) {
		markAudited(cmd)
		err = change()
		return isRefusal(err), err
	})
}

const auditedAnnotation = "audited"

// markAudited notes that a command has written to the audit log.
func markAudited(cmd *cobra.Command) {
	if cmd.Annotations == nil {
		cmd.Annotations = map[string]string{}
	}
	cmd.Annotations[auditedAnnotation] = "true"
}

const auditCopyTimeout = 5 * time.Second

// copyAudit copies the audit log to the command's database, if the command has one and has written to the log. A failure
// is no warning: admin servers copy the log too, and the command's user may lack their grants.
func copyAudit(s *settings.Settings, cmd *cobra.Command, m *mesh.Mesh) {
	if cmd.Annotations[auditedAnnotation] == "" || s.DatabaseURL == "" {
		return
	}
	ctx, cancel := context.WithTimeout(cmd.Context(), auditCopyTimeout)
	defer cancel()
	pool, err := s.Pool(ctx, 1)
	if err == nil {
		defer pool.Close()
		err = admin.NewAudit(m).CopyTo(ctx, pool, outbox.Schema(s.Schema))
	}
	if err != nil {
		m.Logger().Debug().Err(err).Msg("the audit log was not copied to Postgres")
	}
}

// auditedIfPossible only warns if the audit log cannot be written. It is for the commands that repair a NATS server,
// whose store may be full or lost.
func auditedIfPossible(ctx context.Context, cmd *cobra.Command, m *mesh.Mesh, e client.AuditEntry, change func() error) (err error) {
	ran := false
	logErr := audited(ctx, cmd, m, e, func() error {
		ran = true
		err = change()
		return err
	})
	if logErr != nil && err == nil {
		fmt.Fprintf(cmd.ErrOrStderr(), "warning: this change is missing from the audit log: %v\n", logErr)
	}
	if !ran {
		return change()
	}
	return err
}

func isRefusal(err error) bool {
	for _, refusal := range []error{topics.ErrNotSubscribed, topics.ErrPurged, mesh.ErrNoSubscription, meshtype.ErrInUse, operator.ErrRelayWorks, upkeep.ErrNoOutbox, upkeep.ErrOutboxInUse} {
		if errors.Is(err, refusal) {
			return true
		}
	}
	return errors.As(err, new(*mesh.FieldError)) || errors.As(err, new(*mesh.ChangeError)) || errors.As(err, new(*operator.AdoptionError)) || settings.IsUsageError(err)
}

// shellActor names the user of a command in the audit log.
func shellActor() string { return "shell:" + cmp.Or(os.Getenv("USER"), "unknown") }
