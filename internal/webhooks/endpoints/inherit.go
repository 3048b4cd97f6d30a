package endpoints

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"jetmesh/internal/retry"
	"jetmesh/mesh"
)

// maxLogged is how many attempts each of the two logs keeps for an endpoint.
const maxLogged = 1000

// InheritTypes lets the endpoints that are Inheriting keep the types that they have received, which their delivery logs
// tell. The logs are short, so older may add types, by endpoint id. older may be nil.
//
// An admin server calls InheritTypes, and a [Runner] tries it if none does. It needs the admin role.
func (r Registry) InheritTypes(ctx context.Context, older func(context.Context, []*Endpoint) (map[string][]string, error)) error {
	if err := r.directory.sync(ctx); err != nil {
		return err
	}
	list, _ := r.directory.all()
	list = slices.DeleteFunc(list, func(e *Endpoint) bool { return !e.Inheriting })
	for group := range slices.Chunk(list, 1000) {
		logged := map[string][]string{}
		for _, e := range group {
			var err error
			if logged[e.ID], err = r.loggedTypes(ctx, e.ID); err != nil {
				return err
			}
		}
		var more map[string][]string
		if older != nil {
			var err error
			if more, err = older(ctx, group); err != nil {
				return err
			}
		}
		for _, e := range group {
			heir := *e
			heir.Named = union(e.Named, slices.DeleteFunc(union(logged[e.ID], more[e.ID]), func(t string) bool { return !e.WantsType(t) }))
			heir.Inheriting = false
			heir.Inherited = true
			if _, err := r.store(ctx, heir, e.Revision); err != nil && !errors.Is(err, mesh.ErrConflict) {
				return fmt.Errorf("webhook: store the types of endpoint %s: %w", e.ID, err)
			}
		}
	}
	return nil
}

// loggedTypes returns the types of an endpoint's logged requests. Pings do not count.
func (r Registry) loggedTypes(ctx context.Context, id string) (types []string, err error) {
	for _, failed := range []bool{false, true} {
		attempts, _, err := Attempts{r.documents.Mesh}.Search(ctx, Query{Endpoint: id, Failed: failed}, maxLogged, 0)
		if err != nil {
			return nil, err
		}
		for _, a := range attempts {
			if a.EventType != PingType && a.EventType != "" {
				types = append(types, a.EventType)
			}
		}
	}
	return union(types, nil), nil
}

// inheritAfter is how long a runner leaves InheritTypes to an admin server, which can also read the outbox.
const inheritAfter = 20 * time.Second

// inheritTypes does the admin server's work, if the NATS user may.
func (r *Runner) inheritTypes(ctx context.Context) {
	list, _ := r.registry.directory.all()
	if !slices.ContainsFunc(list, func(e *Endpoint) bool { return e.Inheriting }) {
		return
	}
	retry.Sleep(ctx, inheritAfter) // counted from here, because a restore brings such endpoints at any time
	if err := r.registry.InheritTypes(ctx, nil); err != nil && ctx.Err() == nil {
		r.logLimiter.Do(func() {
			r.log.Error().Err(err).Msg("the events of tenants' webhook endpoints wait until an admin server has stored their types: start one")
		})
		retry.Sleep(ctx, time.Minute)
	}
}
