package direct

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"jetmesh/admin/notify"
	"jetmesh/cmd/jetmesh/internal/operate"
	"jetmesh/cmd/jetmesh/internal/settings"
	"jetmesh/internal/engine"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/operator"
	"jetmesh/internal/operator/backup"
	"jetmesh/internal/webhooks/endpoints"
	"jetmesh/mesh"
)

// A storeRecovery is the part of `jetmesh recover` that repairs a lost NATS store.
type storeRecovery struct {
	streams streamFlags
	entries restoreFlags
}

// addFlags adds the flags of `topology restore`, and those of `topology apply` that do not change a stream.
func (r *storeRecovery) addFlags(cmd *cobra.Command) {
	r.streams.add(cmd)
	r.entries.add(cmd)
}

// A storeState says what NATS lacks. It is zero on a healthy mesh.
type storeState struct {
	MissingStreams []string `json:"missingStreams,omitempty"`
	Entries        int      `json:"entries,omitempty"`     // tokens, rules and endpoints that NATS lacks or has outdated
	Restored       int      `json:"restored,omitempty"`    // entries that the repair has brought back, also without their secrets
	NotRestored    []string `json:"notRestored,omitempty"` // a sentence for each entry that a repair leaves missing or without its secrets

	LostPauses     []backup.Pause `json:"lostPauses,omitempty"`
	RestoredPauses []backup.Pause `json:"restoredPauses,omitempty"`
}

// needsRepair reports whether streams, entries or pauses are missing.
func (st storeState) needsRepair() bool {
	return len(st.MissingStreams)+st.Entries+len(st.LostPauses) > 0
}

// inspect changes nothing, and needs no stream.
func (r *storeRecovery) inspect(ctx context.Context, cmd *cobra.Command, s *settings.Settings, op operator.Operator) (st storeState, err error) {
	if err := r.streams.check(false); err != nil {
		return st, err
	}
	copies, err := r.entries.open(cmd, s, op)
	if err != nil {
		return st, err
	}
	if st.MissingStreams, err = missingStreams(ctx, op.Mesh); err != nil {
		return st, err
	}
	if st.LostPauses, err = copies.LostPauses(ctx); err != nil {
		return st, err
	}
	err = copies.Preview(ctx, r.entries.partial, func(lost backup.Restored) {
		st.Entries++
		switch {
		case lost.Err != nil:
			st.NotRestored = append(st.NotRestored, fmt.Sprintf("The %s cannot be restored: %v; or give --without-secrets.", entryName(lost.Kind, lost.ID, lost.Name), lost.Err))
		case lost.Partial:
			st.NotRestored = append(st.NotRestored, lacksSecrets(lost.Kind, lost.ID, lost.Name))
		}
	})
	if err != nil || len(st.MissingStreams) > 0 {
		return st, err
	}
	err = st.addUnfinished(ctx, op.Mesh)
	return st, err
}

// addUnfinished adds what an earlier restore has left to do.
func (st *storeState) addUnfinished(ctx context.Context, m *mesh.Mesh) error {
	rules, err := notify.NewRules(m).List(ctx)
	if err != nil {
		return err
	}
	for _, rule := range rules {
		if slices.ContainsFunc(rule.Receivers, func(to notify.Receiver) bool { return isMasked(to.Target) }) {
			st.NotRestored = append(st.NotRestored, lacksSecrets(backup.Rule, rule.ID, rule.Name))
		}
	}
	list, err := endpoints.NewRegistry(m).Current(ctx)
	if err != nil {
		return err
	}
	for _, e := range list {
		if isMasked(e.Settings.URL) {
			st.NotRestored = append(st.NotRestored, lacksSecrets(backup.Endpoint, e.ID, e.Name))
		}
	}
	return nil
}

// isMasked reports whether a stored URL came from a copy without secrets.
func isMasked(url string) bool { return strings.HasSuffix(url, endpoints.Hidden) }

func entryName(kind *backup.Kind, id, name string) string {
	return fmt.Sprintf("%s %s (%s)", kind, id, operate.Printable(name))
}

func lacksSecrets(kind *backup.Kind, id, name string) string {
	remedy := fmt.Sprintf("`jetmesh webhooks update %s --url URL --secret-file FILE` with its headers, then `jetmesh webhooks enable %[1]s`", id)
	if kind == backup.Rule {
		remedy = fmt.Sprintf("`jetmesh rules update %s --to RECEIVER --enabled`", id)
	}
	return fmt.Sprintf("The %s is restored without its secrets, and disabled: run %s.", entryName(kind, id, name), remedy)
}

// repair restores the pauses, creates the missing streams, restores the entries, and returns what is left. It prints only
// warnings, on stderr. It is safe to interrupt and repeat. cmd needs the flag of [withReason].
func (r *storeRecovery) repair(ctx context.Context, cmd *cobra.Command, s *settings.Settings, op operator.Operator) (storeState, error) {
	st, err := r.inspect(ctx, cmd, s, op)
	if err != nil || !st.needsRepair() {
		return st, err
	}
	m := op.Mesh
	t, err := r.streams.resolve(ctx, m)
	if err != nil {
		return st, err
	}
	copies, err := r.entries.open(cmd, s, op)
	if err != nil {
		return st, err
	}
	restored := 0
	pauses, err := copies.RestorePauses(ctx, t, func() error {
		if err := createStreams(ctx, cmd, m, t); err != nil {
			return err
		}
		return r.entries.restore(ctx, cmd, s, op, func(entry backup.Restored) {
			if entry.Err == nil {
				restored++
			}
		})
	})
	if err == nil {
		st, err = r.inspect(ctx, cmd, s, op)
	}
	st.Restored = restored
	st.RestoredPauses = pauses
	return st, err
}

// missingStreams returns the names of the streams that every mesh needs, and this one lacks.
func missingStreams(ctx context.Context, m *mesh.Mesh) (names []string, err error) {
	wrong, err := splitTopologyErrors(engine.Of(m).Topology.VerifyTopology(ctx, mesh.Topology{}))
	for _, e := range wrong {
		if e.Missing {
			names = append(names, e.Stream)
		}
	}
	return names, err
}

// createStreams creates the missing streams. It only warns of one that differs from t, since a `jetmesh serve` may have
// made it with the default sizes.
func createStreams(ctx context.Context, cmd *cobra.Command, m *mesh.Mesh, t mesh.Topology) error {
	isMissing := func(e *meshtype.TopologyError) bool { return e.Missing }
	wrong, err := splitTopologyErrors(engine.Of(m).Topology.VerifyTopology(ctx, t))
	if err == nil && slices.ContainsFunc(wrong, isMissing) {
		applyErr := engine.Of(m).Topology.ApplyTopology(ctx, t)
		wrong, err = splitTopologyErrors(applyErr)
		if slices.ContainsFunc(wrong, isMissing) {
			return applyErr
		}
	}
	for _, e := range wrong {
		fmt.Fprintf(cmd.ErrOrStderr(), "warning: stream %s exists, and stays as it is: %s; `jetmesh topology apply --change` alters replicas and sizes\n", e.Stream, streamProblem(e))
	}
	return err
}

// splitTopologyErrors separates the streams that are missing or differ from the other errors that err joins.
func splitTopologyErrors(err error) (wrong []*meshtype.TopologyError, rest error) {
	joined, isJoined := err.(interface{ Unwrap() []error })
	if !errors.As(err, new(*meshtype.TopologyError)) {
		return nil, err
	}
	if !isJoined {
		one, _ := errors.AsType[*meshtype.TopologyError](err)
		return []*meshtype.TopologyError{one}, nil
	}
	for _, part := range joined.Unwrap() {
		found, other := splitTopologyErrors(part)
		wrong = append(wrong, found...)
		rest = errors.Join(rest, other)
	}
	return wrong, rest
}
