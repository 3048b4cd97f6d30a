package direct

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/spf13/cobra"

	"jetmesh/admin/client"
	"jetmesh/cmd/jetmesh/internal/operate"
	"jetmesh/cmd/jetmesh/internal/settings"
	"jetmesh/internal/operator"
	"jetmesh/internal/operator/recovery"
	"jetmesh/internal/retry"
	"jetmesh/internal/text/quantity"
	"jetmesh/outbox"
)

// A recoverCall is one run of `jetmesh recover`.
type recoverCall struct {
	s     *settings.Settings
	cmd   *cobra.Command
	op    operator.Operator
	store storeRecovery
	opts  recovery.Options

	yes, dryRun, accept bool
	patience            time.Duration

	adoption operator.Adoption
	plan     recovery.Report // as it was before the repair
	report   recovery.Report
	result   recoverResult

	lostSagas string // a warning, or ""
}

// A recoverResult is what -o json prints.
type recoverResult struct {
	Complete       bool                  `json:"complete"`
	DryRun         bool                  `json:"dryRun,omitempty"`
	IsCopy         bool                  `json:"needsAdoption,omitempty"`
	Adopted        bool                  `json:"adopted,omitempty"`
	CreatedStreams []string              `json:"createdStreams,omitempty"`
	Store          storeState            `json:"natsStore,omitzero"`
	Subscribers    []recovery.Subscriber `json:"subscribers"`
	Vanished       recovery.Vanished     `json:"vanished"`
	Clashes        []recovery.Clash      `json:"clashes,omitempty"`
	Warnings       []string              `json:"warnings,omitempty"`

	MoreMayHaveVanished bool `json:"moreMayHaveVanished,omitempty"` // NATS has trimmed some of the messages, or went back too
}

func newRecover(s *settings.Settings) *cobra.Command {
	c := &recoverCall{s: s}
	var since string
	cmd := &cobra.Command{Use: "recover", Short: "Put the mesh right after a restored database or a lost NATS store", Args: settings.CheckArgs(cobra.NoArgs),
		Long: `Put the mesh right after a restored database or a lost NATS store.

Run it with the URL of the restored database, as the schema's owner, and that of NATS, as admin.
Run it after a failover too. Ordered subscribers and flows wait for it. It prints what it found,
asks, and then does what is needed:

  - It adopts a restored dump.
  - It has the relays of the other outboxes send the events again whose effects the database's
    transactional handlers have lost. They go on if this command is interrupted.
  - It lists the events that this database had sent, and no longer has.
  - It names those who get such an event twice when a handler writes it again.
  - It lists the new events that a subscriber has not handled, because an earlier one had their key.
  - It tells the database's flows of the undos that they had sent, and have forgotten.
  - It creates lost streams, and restores pauses, tokens, notification rules and webhook endpoints.

It is safe to repeat, and does nothing on a healthy mesh.

It exits with 6 if events still wait or something cannot be repaired, except in a dry run.`,
		RunE: func(cmd *cobra.Command, _ []string) (err error) {
			c.cmd = cmd
			if c.opts.Since, err = parseTime("--since", since, time.Time{}); err != nil {
				return err
			}
			if err := c.checkFlags(); err != nil {
				return err
			}
			if since == "" && cmd.Flags().Changed("since") {
				say(cmd.ErrOrStderr(), "Warning: --since is empty, and is ignored. Only the losses that NATS knows of are repaired.")
			}
			return withOperator(s, cmd, func(ctx context.Context, op operator.Operator) error {
				c.op = op
				return c.run(ctx)
			})
		}}
	flags := cmd.Flags()
	flags.BoolVar(&c.yes, "yes", false, "do not ask for confirmation")
	flags.BoolVar(&c.dryRun, "dry-run", false, "show what was found, and change nothing")
	flags.BoolVar(&c.accept, "accept", false, "end the alarm of this database's lost effects, without a repair or the rest of one")
	flags.StringVar(&since, "since", "", "time to which the database went back, if NATS has lost its data too: 2026-01-31T08:00:00Z, or how long ago, like 2h")
	flags.DurationVar(&c.patience, "wait", 30*time.Second, "how long to wait for a repair that makes no progress")
	s.Admin.Output.Register(cmd)
	settings.CommandLineOnly(cmd, "yes", "dry-run", "accept", "since", "wait")
	c.store.addFlags(cmd)
	return withReason(cmd)
}

func (c *recoverCall) checkFlags() error {
	switch {
	case c.accept && (c.dryRun || !c.opts.Since.IsZero()):
		return settings.NewUsageError(errors.New("--accept repairs nothing: leave out --dry-run and --since"))
	case c.opts.Since.After(time.Now()):
		return settings.NewUsageError(errors.New("--since is in the future: give the time of the backup"))
	}
	return nil
}

func (c *recoverCall) run(ctx context.Context) error {
	if err := c.inspect(ctx); err != nil {
		return err
	}
	needed := c.result.IsCopy || c.result.Store.needsRepair() || c.report.Needed() || c.result.Vanished.ForgottenUndos() > 0
	switch {
	case c.accept:
		return c.giveUp(ctx)
	case needed && !c.dryRun:
		if err := c.repair(ctx); err != nil {
			return err
		}
	case !c.dryRun:
		if err := c.noteVanished(ctx); err != nil {
			return err
		}
	}
	if !c.dryRun && c.report.Repairing() {
		err := c.awaitRepair(ctx)
		if err == nil && c.result.Vanished.Count > 0 { // handlers may have written some again
			c.result.Vanished, err = recovery.FindVanished(ctx, c.op, c.plan.WentBackTo)
		}
		if err != nil {
			return err
		}
	}
	if len(c.result.Store.MissingStreams) == 0 {
		var err error
		if c.result.Clashes, err = recovery.FindClashes(ctx, c.op); err != nil {
			return err
		}
	}
	return c.finish()
}

func (c *recoverCall) inspect(ctx context.Context) (err error) {
	err = c.op.DB.AcquireFunc(ctx, func(conn *pgxpool.Conn) error { return c.op.Schema.ValidateMigrations(ctx, conn.Conn()) })
	if err != nil {
		return err
	}
	if err := c.op.Schema.RefuseCopy(ctx, c.op.DB); errors.Is(err, outbox.ErrCopy) {
		c.result.IsCopy = true
	} else if err != nil {
		return err
	}
	if c.result.IsCopy && !c.accept {
		if c.adoption, err = c.op.Adoption(ctx); err != nil {
			return err
		}
	}
	c.result.Store, err = c.store.inspect(ctx, c.cmd, c.s, c.op)
	if err != nil || len(c.result.Store.MissingStreams) > 0 {
		return err
	}
	return c.inspectDatabase(ctx)
}

func (c *recoverCall) inspectDatabase(ctx context.Context) (err error) {
	if c.report, err = recovery.Inspect(ctx, c.op, c.opts); err != nil {
		return err
	}
	if err := c.warnOfLostSagas(ctx); err != nil {
		return err
	}
	c.plan = c.report
	if c.accept {
		return nil
	}
	c.result.Vanished, err = recovery.FindVanished(ctx, c.op, c.plan.WentBackTo)
	return err
}

func (c *recoverCall) repair(ctx context.Context) error {
	if err := c.report.Refusal; err != nil {
		return fmt.Errorf("nothing was changed, because %w", err)
	}
	c.printPlan(c.cmd.ErrOrStderr())
	question := "Repair this?"
	if c.result.IsCopy {
		question = "Is the original permanently gone, with its relay and its writers? Then adopt this copy, and repair it?"
	}
	if !c.yes {
		if err := confirm(c.cmd, question); err != nil {
			return err
		}
	}
	if err := c.noteVanished(ctx); err != nil { // an adoption removes the evidence
		return err
	}
	if err := c.adopt(ctx); err != nil {
		return err
	}
	if before := c.result.Store; before.needsRepair() {
		var err error
		if c.result.Store, err = c.store.repair(ctx, c.cmd, c.s, c.op); err != nil {
			return err
		}
		if len(before.MissingStreams) > 0 {
			c.result.CreatedStreams = before.MissingStreams
			if err := c.inspectDatabase(ctx); err != nil {
				return err
			}
		}
	}
	if !c.report.Needed() && c.result.Vanished.ForgottenUndos() == 0 {
		return nil
	}
	return auditedIfPossible(ctx, c.cmd, c.op.Mesh, c.auditEntry("recoverDatabase"), func() (err error) {
		if err := recovery.RemindFlows(ctx, c.op, c.result.Vanished); err != nil || !c.report.Needed() {
			return err
		}
		c.report, err = recovery.Start(ctx, c.op, c.opts)
		return err
	})
}

func (c *recoverCall) noteVanished(ctx context.Context) error {
	if len(c.result.Store.MissingStreams) > 0 { // nothing was searched
		return nil
	}
	return recovery.NoteVanished(ctx, c.op, c.result.Vanished)
}

func (c *recoverCall) auditEntry(action string) client.AuditEntry {
	return client.AuditEntry{Action: action, Target: c.op.DB.Config().ConnConfig.Database + "." + string(c.op.Schema)}
}

func (c *recoverCall) adopt(ctx context.Context) error {
	if !c.result.IsCopy {
		return nil
	}
	err := auditedIfPossible(ctx, c.cmd, c.op.Mesh, client.AuditEntry{Action: "adoptOutbox", Target: c.adoption.Source}, func() error {
		if c.adoption.Needed() {
			return c.op.Adopt(ctx, c.adoption)
		}
		_, err := operator.Schema(c.op.Schema).AdoptCopy(ctx, c.op.DB) // only a saga relay has run on the original
		return err
	})
	c.result.IsCopy = err != nil
	c.result.Adopted = err == nil
	return err
}

// unservedPatience is how long the command waits for a subscription that no process asks for.
const unservedPatience = 3 * time.Second

// awaitRepair shows the progress until the repair ends or stands still.
func (c *recoverCall) awaitRepair(ctx context.Context) (err error) {
	shown, movedAt, pulledAt := "", time.Now(), time.Now()
	for c.report.Repairing() {
		if line := progressOf(c.report); line != shown {
			fmt.Fprintln(c.cmd.ErrOrStderr(), line)
			shown = line
			movedAt = time.Now()
			pulledAt = movedAt
		}
		if !c.report.Reopened() || isPulled(c.report) || c.hasWaited() {
			pulledAt = time.Now()
		}
		if time.Since(movedAt) >= c.patience || time.Since(pulledAt) >= unservedPatience {
			return nil
		}
		if err := retry.Sleep(ctx, 500*time.Millisecond); err != nil {
			return fmt.Errorf("the relays go on with the repair; run this command again to see it end: %w", err)
		}
		if c.report, err = recovery.Inspect(ctx, c.op, recovery.Options{}); err != nil {
			return err
		}
	}
	return nil
}

func isPulled(r recovery.Report) bool {
	return slices.ContainsFunc(r.Subscribers, func(s recovery.Subscriber) bool { return s.Waiting > 0 && s.Pulled })
}

// hasWaited reports whether a subscriber's processes have waited for the approval. They need seconds to start again.
func (c *recoverCall) hasWaited() bool {
	return slices.ContainsFunc(c.plan.Subscribers, func(s recovery.Subscriber) bool { return s.Waits })
}

// giveUp accepts the database's losses.
func (c *recoverCall) giveUp(ctx context.Context) error {
	c.result.Store = storeState{}
	losses := len(c.report.Subscribers)
	accepts := losses > 0 || !c.report.WentBackTo.IsZero() || c.report.Alarms
	if losses > 0 && !c.yes {
		c.printFindings(c.cmd.ErrOrStderr())
		if err := confirm(c.cmd, "What is missing stays missing, and no alarm tells of it. Go on?"); err != nil {
			return err
		}
	}
	if accepts {
		err := auditedIfPossible(ctx, c.cmd, c.op.Mesh, c.auditEntry("acceptLoss"), func() error { return recovery.Accept(ctx, c.op) })
		if err != nil {
			return err
		}
	}
	if c.s.Admin.Output == "json" {
		return settings.PrintJSON(c.cmd.OutOrStdout(), map[string]int{"accepted": losses})
	}
	_, err := fmt.Fprintf(c.cmd.OutOrStdout(), "accepted the losses of %s\n", quantity.Grouped(losses, "subscriber"))
	return err
}

// finish prints the result, and returns an error unless the repair is complete.
func (c *recoverCall) finish() error {
	r := &c.result
	r.DryRun = c.dryRun
	r.Warnings = c.plan.Warnings
	c.report = c.report.Against(c.plan)
	r.Subscribers = append([]recovery.Subscriber{}, c.report.Subscribers...)
	storeIsWhole := !r.Store.needsRepair() && len(r.Store.NotRestored) == 0
	r.MoreMayHaveVanished = r.Vanished.Trimmed || r.Vanished.HasSent && !c.opts.Since.IsZero()
	sentOnce := r.Vanished.Count == 0 && !r.Vanished.RepeatsUnrecognised() && !r.MoreMayHaveVanished
	r.Complete = !r.IsCopy && storeIsWhole && c.report.Complete() && sentOnce && len(r.Clashes) == 0
	if c.s.Admin.Output == "json" {
		if err := settings.PrintJSON(c.cmd.OutOrStdout(), r); err != nil {
			return err
		}
	} else {
		c.printLostSagas(c.cmd.OutOrStdout())
		c.printResult(c.cmd.OutOrStdout())
	}
	switch {
	case r.Complete || c.dryRun:
		return nil
	case c.report.Repairing():
		return operate.Partial("the repair has not ended yet")
	case len(r.Clashes) > 0:
		return operate.Partial("clashes of keys wait for your decision")
	}
	return operate.Partial("not everything can be repaired")
}
