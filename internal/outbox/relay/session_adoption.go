package relay

import (
	"context"
	"errors"

	"jetmesh/internal/diagnose/lasterror"
)

// After a blue/green upgrade, the URL of a running relay leads to a logical copy. An error from Run would end the
// process with its handlers and console, so the relay waits for the adoption instead. It has no session meanwhile,
// because an adoption is refused while a relay pulls outcomes.
//
// The connections may outlive the switch, and the copy has the original's lease. So the statements that take, renew
// and release the lease all leave a copy alone.

// refuseCopy returns an error for an unadopted copy. The error is fatal only if the relay has started on the copy.
func (r *Relay) refuseCopy(ctx context.Context) error {
	err := r.host.RefuseCopy(ctx)
	if _, isCopy := errors.AsType[*fatalError](err); isCopy && r.sawOriginal {
		return lasterror.ErrAwaitsAdoption
	}
	if err != nil {
		return err
	}
	r.sawOriginal = true
	if r.awaitsAdoption {
		r.awaitsAdoption = false
		r.health.restarts.End()
		r.log.Info().Msg("the relay no longer waits for an adoption")
	}
	return nil
}

// beginAwaitingAdoption logs the wait once.
func (r *Relay) beginAwaitingAdoption() {
	if !r.awaitsAdoption {
		r.awaitsAdoption = true
		r.log.Error().Str("remedy", lasterror.AdoptionRemedy).Msg("the database is now a copy: the relay waits for an adoption")
	}
}
