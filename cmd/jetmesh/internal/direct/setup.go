package direct

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/jackc/pgx/v5"
	"github.com/spf13/cobra"

	"jetmesh/cmd/jetmesh/internal/settings"
	"jetmesh/internal/engine"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/obs/version"
	"jetmesh/internal/operator"
	"jetmesh/internal/operator/backup"
	"jetmesh/internal/pg/pgrights"
	"jetmesh/internal/text/quantity"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// A setupCall is one run of `jetmesh setup`.
type setupCall struct {
	s    *settings.Settings // with the login of the NATS user admin
	cmd  *cobra.Command
	out  io.Writer
	conn *pgx.Conn

	adminURL string
	grants   []string
	streams  streamFlags
	dryRun   bool

	upgraded bool // the schema had an older version
}

func newSetup(s *settings.Settings) *cobra.Command {
	c := new(setupCall)
	cmd := &cobra.Command{Use: "setup", Short: "Create or upgrade the tables, grants and streams", Args: settings.CheckArgs(cobra.NoArgs),
		Long: `Create or upgrade the tables, grants and streams, and say what changed and what comes next.

It does what migrate up, migrate grants --apply and topology apply do. Run it once for each database,
and again after each upgrade. It is safe to repeat, also from several machines at once.

On a NATS cluster, new and existing streams get three replicas, unless --replicas 1 was given once.

It needs the schema's owner in JETMESH_DATABASE_URL, and the NATS user admin in JETMESH_ADMIN_NATS_URL
or JETMESH_NATS_URL.

An upgrade is refused while relays or handlers of the old release run. --dry-run works meanwhile.`,
		RunE: func(cmd *cobra.Command, _ []string) (err error) {
			if err := errors.Join(c.checkGrants(s), c.streams.check(false)); err != nil {
				return err
			}
			s.UseDev(settings.NeedPostgres)
			if c.s, err = s.AsAdmin(cmd, c.adminURL); err != nil {
				return err
			}
			c.cmd = cmd
			c.out = cmd.OutOrStdout()
			return c.run(s.Logger(cmd.ErrOrStderr()).WithContext(cmd.Context()))
		}}
	cmd.Flags().StringSliceVar(&c.grants, "grant", nil, "give a Postgres user its grants, as `KIND=USER`; the kinds are service, relay, operator and doctor")
	settings.RegisterAdminNATSURL(cmd.Flags(), &c.adminURL)
	s.NATS.RegisterRoleKeys(cmd.Flags(), map[string]mesh.Role{"admin": mesh.RoleAdmin})
	c.streams.add(cmd)
	cmd.Flags().BoolVar(&c.dryRun, "dry-run", false, "list what would change and what must stop first, and change nothing")
	settings.CommandLineOnly(cmd, "dry-run")
	return cmd
}

func (c *setupCall) checkGrants(s *settings.Settings) error {
	for _, g := range c.grants {
		kind, user, _ := strings.Cut(g, "=")
		if pgrights.Grants(kind) == nil || user == "" || user == "public" {
			return settings.NewUsageError(fmt.Errorf("%s must be a kind and a Postgres user, like service=shop, not %q; the kinds are service, relay, operator and doctor",
				s.Origin("grant"), settings.Shorten(g)))
		}
	}
	return nil
}

func (c *setupCall) run(ctx context.Context) (err error) {
	if c.conn, err = c.s.ConnectDB(ctx); err != nil {
		return err
	}
	defer c.conn.Close(context.Background())
	if c.dryRun {
		return withMesh(c.s, c.cmd, c.printPlan)
	}
	if err := c.migrate(ctx); err != nil {
		return err
	}
	if err := c.grant(); err != nil {
		return err
	}
	return withMesh(c.s, c.cmd, func(ctx context.Context, m *mesh.Mesh) error {
		if err := c.applyStreams(ctx, m); err != nil {
			return err
		}
		c.printNext(ctx, m)
		return nil
	})
}

// version returns the newest migration that is applied, or 0.
func (c *setupCall) version(ctx context.Context) (newest int, err error) {
	all, err := outbox.Schema(c.s.Schema).MigrationStatus(ctx, c.conn)
	for _, m := range all {
		if !m.AppliedAt.IsZero() {
			newest = m.Version
		}
	}
	return newest, err
}

func (c *setupCall) place() string {
	return fmt.Sprintf("schema %s of database %s", c.s.Schema, c.conn.Config().Database)
}

func (c *setupCall) migrate(ctx context.Context) error {
	schema := outbox.Schema(c.s.Schema)
	// The migration repairs or explains whatever makes these two fail.
	before, _ := c.version(ctx)
	unbuilt, _ := operator.Schema(schema).MissingIndexes(ctx, c.conn)
	if before > 0 && before < version.Schema { // handlers that must stop first should not find the tables changed
		if err := withMesh(c.s, c.cmd, refuseRunningHandlers); err != nil {
			return err
		}
	}
	if err := migrateUp(ctx, c.s, c.cmd, c.conn, ""); err != nil {
		return err
	}
	after, err := c.version(ctx)
	if err != nil {
		return err
	}
	where := c.place()
	switch {
	case before == 0:
		say(c.out, "Tables:  created in %s, at version %d.", where, after)
	case before < after:
		c.upgraded = true
		say(c.out, "Tables:  upgraded in %s, from version %d to %d.", where, before, after)
	case len(unbuilt) > 0:
		say(c.out, "Tables:  built %s in %s.", strings.Join(unbuilt, ", "), where)
	default:
		say(c.out, "Tables:  unchanged in %s, at version %d.", where, after)
	}
	return nil
}

func refuseRunningHandlers(ctx context.Context, m *mesh.Mesh) error {
	upgrade, err := engine.Of(m).Topology.PlanUpgrade(ctx)
	if err != nil {
		return err
	}
	return upgrade.Refusal()
}

func (c *setupCall) grant() error {
	if len(c.grants) == 0 {
		say(c.out, "Grants:  none asked for. If a service has its own Postgres user, add --grant service=USER.")
	}
	for _, g := range c.grants {
		kind, user, _ := strings.Cut(g, "=")
		changed, err := grant(c.cmd, c.conn, c.s.Schema, kind, user)
		switch {
		case err != nil:
			return fmt.Errorf("%s %s: %w; correct this, and run `jetmesh setup` again", c.s.Origin("grant"), g, err)
		case changed:
			say(c.out, "Grants:  given to %s, as %s.", user, kind)
		default:
			say(c.out, "Grants:  unchanged for %s, as %s.", user, kind)
		}
	}
	return nil
}

func (c *setupCall) applyStreams(ctx context.Context, m *mesh.Mesh) error {
	states, err := c.streams.apply(ctx, m, false, nil)
	count := map[string]int{}
	var notable []meshtype.StreamState
	for _, st := range states {
		count[st.State]++
		if st.Note != "" || st.State != meshtype.StreamCreated && st.State != meshtype.StreamExists {
			notable = append(notable, st)
		}
	}
	if len(states) > 0 {
		changed := ""
		if n := count[meshtype.StreamChanged]; n > 0 {
			changed = quantity.Number(n) + " changed, "
		}
		say(c.out, "Streams: %s created, %s%s unchanged.", quantity.Number(count[meshtype.StreamCreated]), changed, quantity.Number(count[meshtype.StreamExists]))
	}
	for _, st := range notable {
		var line strings.Builder
		printStream(&line, st)
		say(c.out, "%s", strings.TrimSpace(line.String()))
	}
	if count[meshtype.StreamDiffers] > 0 {
		return fmt.Errorf("%w; `jetmesh topology apply --change` alters replicas and sizes", streamsError(states, err))
	}
	return streamsError(states, err)
}

// printNext says what to do now. That is only advice, so a failed look-up fails nothing.
func (c *setupCall) printNext(ctx context.Context, m *mesh.Mesh) {
	state, _ := operator.Schema(c.s.Schema).State(ctx, c.conn)
	fmt.Fprintln(c.out)
	switch {
	case c.hasLostStore(ctx, m):
		say(c.out, "Next: run `jetmesh recover` now. NATS has lost tokens, rules, endpoints or pauses, and this database has their copies.")
	case c.upgraded:
		say(c.out, "Next: start `jetmesh serve` and your services with this release, and run `jetmesh doctor`.")
	case state.Lease.Held():
		say(c.out, "Next: a relay is running, so check the mesh with `jetmesh doctor`.")
	default:
		say(c.out, "Next: start the relay and the console, deploy your service, and run `jetmesh doctor`.")
		fmt.Fprintln(c.out, "  jetmesh serve --roles relay,admin")
	}
}

func (c *setupCall) hasLostStore(ctx context.Context, m *mesh.Mesh) bool {
	copies, err := backup.New(backup.Config{DB: c.conn, Schema: outbox.Schema(c.s.Schema), Mesh: m})
	if err != nil {
		return false
	}
	documents, _ := copies.Lost(ctx)
	pauses, _ := copies.LostPauses(ctx)
	return documents+len(pauses) > 0
}
