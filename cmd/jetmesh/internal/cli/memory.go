package cli

import (
	"context"
	"time"

	"github.com/KimMachineGun/automemlimit/memlimit"
)

// LimitMemory sets Go's memory limit to 90 % of the container's, so that garbage is collected before the kernel kills
// the process. The limit follows when the container is resized. GOMEMLIMIT, if set, takes precedence.
func LimitMemory(ctx context.Context, container memlimit.Provider) {
	// An error means that the system has no cgroups.
	_, _ = memlimit.Set(memlimit.WithProvider(container), memlimit.WithRefreshInterval(ctx, time.Minute))
}
