package direct

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"jetmesh/cmd/jetmesh/internal/settings"
	"jetmesh/internal/devserver/natsroles"
	"jetmesh/internal/engine"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/engine/topology"
	"jetmesh/internal/natsx/natsconn"
	"jetmesh/mesh"
)

func newTopology(s *settings.Settings) *cobra.Command {
	cmd := &cobra.Command{Use: "topology", Short: "Set up the mesh's streams and permissions on a NATS server", Args: settings.CheckArgs(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() }}
	cmd.AddCommand(newTopologyApply(s), newTopologyRestore(s), newTopologyCopy(s), newTopologyPermissions(s), newTopologyServer(s))
	return cmd
}

// streamFlags are the replicas and sizes of streams, which `setup`, `topology apply` and `recover` share.
type streamFlags struct {
	t     mesh.Topology
	total int64
}

func (f *streamFlags) add(cmd *cobra.Command) {
	settings.RegisterTopology(cmd.Flags(), &f.t)
	cmd.Flags().Int64Var(&f.total, "total-bytes", 0, "size of all streams together, on one replica (default: each has its default size)")
	cmd.Flags().Int64Var(&f.t.WebhookQueueBytes, "webhook-queue-bytes", 0, "size of all webhook queues together (default 512 MiB)")
	cmd.Flags().Int64Var(&f.t.WebhookQueueDepth, "webhook-queue-depth", 0, "how many events one endpoint's queue holds (default 10000)")
	cmd.Flags().Int64Var(&f.t.WebhookFailureBytes, "webhook-failure-bytes", 0, "size of the log of failed webhook requests (default 128 MiB)")
	settings.CommandLineOnly(cmd, "total-bytes")
}

// check refuses --total-bytes beside another size. otherSizes says whether the command's own flags give one.
func (f *streamFlags) check(otherSizes bool) error {
	if f.total != 0 && (otherSizes || f.t.MaxBytes != 0 || f.t.MaxCommandBytes != 0 || f.t.WebhookQueueBytes != 0 || f.t.WebhookFailureBytes != 0) {
		return settings.NewUsageError(errors.New("--total-bytes sets the size of every stream: leave out the other sizes"))
	}
	return nil
}

// resolve returns the settings of the streams, with --total-bytes divided among them.
func (f *streamFlags) resolve(ctx context.Context, m *mesh.Mesh) (t mesh.Topology, err error) {
	t = f.t
	if f.total != 0 {
		err = divide(ctx, m, f.total, &t)
	}
	return t, err
}

func newTopologyApply(s *settings.Settings) *cobra.Command {
	var flags streamFlags
	var change bool
	var sizes map[string]int64
	cmd := &cobra.Command{
		Use:   "apply",
		Short: "Create missing streams and buckets, and check existing ones",
		Long: `Create missing streams and buckets, and check existing ones, one line for each.
A stream that differs is named, and the exit code is 1.

Nothing is created unless the account has room for all streams. --total-bytes divides one size
among them.

On a cluster, new and existing streams get three replicas, unless --replicas 1 was given once.

With --change, existing streams get the replicas and sizes that are given. No message is deleted:

  jetmesh topology apply --change --replicas 1
  jetmesh topology apply --change --size KV_mesh-failures=1073741824

It needs the admin user of nats.conf, in JETMESH_NATS_URL or, beside the relay's URL, in JETMESH_ADMIN_NATS_URL.
Relays and handlers only check that the streams exist.`,
		Args: settings.CheckArgs(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if len(sizes) > 0 && !change {
				return settings.NewUsageError(errors.New("--size needs --change"))
			}
			if err := flags.check(len(sizes) > 0); err != nil {
				return err
			}
			return withMesh(s, cmd, func(ctx context.Context, m *mesh.Mesh) error {
				states, err := flags.apply(ctx, m, change, sizes)
				for _, st := range states {
					printStream(cmd.OutOrStdout(), st)
				}
				if !change && slices.ContainsFunc(states, func(st meshtype.StreamState) bool { return st.State == meshtype.StreamDiffers }) {
					return fmt.Errorf("%w; --change alters replicas and sizes", streamsError(states, err))
				}
				return streamsError(states, err)
			})
		},
	}
	flags.add(cmd)
	cmd.Flags().BoolVar(&change, "change", false, "alter the replicas and sizes of streams that exist")
	cmd.Flags().StringToInt64Var(&sizes, "size", nil, "with --change: the size of a stream, as `STREAM=BYTES`")
	settings.CommandLineOnly(cmd, "change", "size")
	return cmd
}

// apply creates the missing streams, and replicates those that were given no number. With change, it also alters the existing ones.
func (f *streamFlags) apply(ctx context.Context, m *mesh.Mesh, change bool, sizes map[string]int64) (states []meshtype.StreamState, err error) {
	t, err := f.resolve(ctx, m)
	if err != nil {
		return nil, err
	}
	if change {
		states, err = engine.Of(m).Topology.ChangeStreams(ctx, t, sizes)
	} else {
		states, err = engine.Of(m).Topology.Apply(ctx, t)
	}
	if change && errors.As(err, new(*mesh.FieldError)) {
		return nil, settings.NewUsageError(err)
	}
	if err != nil {
		return states, err
	}
	var replicated []meshtype.StreamState
	if t.Replicas == 0 {
		replicated, err = engine.Of(m).Topology.Replicate(ctx)
	}
	return mergeStates(states, replicated), err
}

// mergeStates adds the changes and notes of more to the states of the same streams.
func mergeStates(states, more []meshtype.StreamState) []meshtype.StreamState {
	for _, other := range more {
		i := slices.IndexFunc(states, func(st meshtype.StreamState) bool { return st.Stream == other.Stream })
		if i < 0 {
			states = append(states, other)
			continue
		}
		if states[i].State == meshtype.StreamExists {
			states[i].State = other.State
		}
		states[i].Note = strings.TrimPrefix(states[i].Note+"; "+other.Note, "; ")
	}
	return states
}

func printStream(w io.Writer, st meshtype.StreamState) {
	switch {
	case st.Err != nil:
		fmt.Fprintf(w, "%-8s %s: %s\n", st.State, st.Stream, streamProblem(st.Err))
	case st.Note != "":
		fmt.Fprintf(w, "%-8s %s: %s\n", st.State, st.Stream, st.Note)
	default:
		fmt.Fprintf(w, "%-8s %s\n", st.State, st.Stream)
	}
}

// divide sets the sizes in t to shares of total.
func divide(ctx context.Context, m *mesh.Mesh, total int64, t *mesh.Topology) error {
	if err := engine.Of(m).Topology.CheckServer(ctx); err != nil {
		return err
	}
	limits, err := natsconn.Of(m.JetStream()).AccountLimits(ctx)
	if err != nil {
		return err
	}
	sizes, err := topology.Divide(total, limits.MaxStreamBytes)
	if field, wrong := errors.AsType[*mesh.FieldError](err); wrong {
		return settings.NewUsageError(errors.New("--total-bytes " + field.Reason))
	}
	t.MaxBytes = sizes.MaxBytes
	t.MaxDeadBytes = sizes.MaxDeadBytes
	t.MaxLedger = sizes.MaxLedger
	t.WebhookQueueBytes = sizes.WebhookQueueBytes
	t.WebhookFailureBytes = sizes.WebhookFailureBytes
	return err
}

// streamsError replaces err's text with a count of the faulty streams, whose details were already printed.
func streamsError(states []meshtype.StreamState, err error) error {
	wrong, verdict := 0, "are misconfigured"
	for _, st := range states {
		if st.Err == nil {
			continue
		}
		wrong++
		if _, differs := errors.AsType[*meshtype.TopologyError](st.Err); !differs {
			verdict = "have failed"
		}
	}
	if wrong == 0 {
		return err
	}
	return settings.Reword(err, fmt.Sprintf("%d of %d streams and buckets %s, see above", wrong, len(states), verdict))
}

// streamProblem shortens an error to one line. For a stream with the wrong settings, it lists the differences.
func streamProblem(err error) string {
	if differs := (*meshtype.TopologyError)(nil); errors.As(err, &differs) && !differs.Missing {
		return strings.Join(differs.Fields, "; ")
	}
	return strings.TrimPrefix(err.Error(), "mesh: ")
}

func newTopologyPermissions(s *settings.Settings) *cobra.Command {
	var with []string
	var receiver bool
	cmd := &cobra.Command{
		Use:   "permissions",
		Short: "Print the users of a mesh and what each may do, for the server's configuration",
		Long: `Print the users of a mesh and what each may do, for the server's configuration.

nats.conf holds the same for the prefix mesh. With --prefix, users and passwords get their own names.
A server reads only its last authorization block, so name every other mesh on it:

  jetmesh topology permissions --prefix shop --with mesh >> nats.conf

For the users of a leaf node, give the hub's JetStream domain in --nats-domain.`,
		Args: settings.CheckArgs(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			var meshes []mesh.Names
			for _, prefix := range append(with, s.Prefix) {
				names, err := mesh.NewNames(prefix)
				if err != nil {
					return settings.NewUsageError(fmt.Errorf("--with: %w", err))
				}
				if !slices.Contains(meshes, names) {
					meshes = append(meshes, names)
				}
			}
			roles := mesh.Roles()
			if receiver {
				roles = append(roles, mesh.RoleReceiver)
			}
			if len(with) == 0 && s.Prefix != "mesh" {
				fmt.Fprintln(cmd.ErrOrStderr(), "# This block replaces all users of the server. To keep those of another mesh, add --with mesh.")
			}
			_, err := fmt.Fprint(cmd.OutOrStdout(), natsroles.Shared(meshes, roles, s.NATS.Domain))
			return err
		},
	}
	cmd.Flags().StringSliceVar(&with, "with", nil, "prefixes of the other meshes on the server, comma-separated")
	cmd.Flags().BoolVar(&receiver, "receiver", false, "add a user that receives notifications by subject")
	settings.CommandLineOnly(cmd, "with", "receiver")
	return cmd
}

func newTopologyServer(s *settings.Settings) *cobra.Command {
	server := natsroles.Secure{}
	cmd := &cobra.Command{
		Use:   "server <new folder>",
		Short: "Write the configuration, certificate and keys of a NATS server for remote clients",
		Long: `Write the configuration, certificate and keys of a NATS server for remote clients.

Connections are encrypted, and each role of the mesh logs in with an NKEY. On the server's machine:

  jetmesh topology server --host 10.0.0.1 /etc/nats && nats-server -c /etc/nats/nats.conf

A machine that runs jetmesh needs a copy of ca.pem and of the keys of its roles; one with services ca.pem and handler.nk
(mesh.KeyFrom). Point jetmesh to these files:

  export JETMESH_NATS_URL=tls://10.0.0.1:4222 JETMESH_NATS_KEYS=/etc/nats`,
		Args: settings.CheckArgs(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			if len(server.Hosts) == 0 {
				return settings.NewUsageError(errors.New("--host is needed: the name or address by which clients reach the server"))
			}
			if server.Names, err = mesh.NewNames(s.Prefix); err != nil {
				return settings.NewUsageError(err)
			}
			dir, err := filepath.Abs(args[0])
			if err != nil {
				return err
			}
			if server.Store, err = filepath.Abs(cmp.Or(server.Store, filepath.Join(dir, "jetstream"))); err != nil {
				return err
			}
			if err := server.Write(dir); err != nil {
				return fmt.Errorf("write the NATS server's folder: %w", err)
			}
			fmt.Fprintf(cmd.OutOrStdout(), `nats-server -c %s
export JETMESH_NATS_URL=tls://%s JETMESH_NATS_KEYS=%s
`, filepath.Join(dir, "nats.conf"), net.JoinHostPort(server.Hosts[0], strconv.Itoa(server.Port)), dir)
			return nil
		},
	}
	cmd.Flags().StringSliceVar(&server.Hosts, "host", nil, "names and addresses by which clients reach the server, comma-separated")
	cmd.Flags().IntVar(&server.Port, "port", 4222, "port that the server listens on, on all addresses")
	cmd.Flags().StringVar(&server.Store, "store", "", "folder of its streams (default: jetstream in the new folder)")
	settings.CommandLineOnly(cmd, "host", "port", "store")
	return cmd
}
