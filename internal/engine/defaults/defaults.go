package defaults

import (
	"time"

	"jetmesh/internal/engine/bounds"
	"jetmesh/internal/engine/check"
	"jetmesh/internal/engine/travel"
)

const (
	// RetryFor is longer than a night, and shorter than the day for which a flow waits for an undo.
	RetryFor     = 23 * time.Hour
	Timeout      = 30 * time.Second
	AckWait      = 10 * time.Second // the aggregates of a killed process wait this long
	AwaitHandler = 10 * time.Minute
	ClaimTimeout = time.Minute // of commands
)

// Off is the setting that turns a wait off.
const Off time.Duration = -1

// Wait returns how long a wait lasts that can be turned off. It is 0 for [Off].
func Wait(setting, byDefault time.Duration) time.Duration {
	switch setting {
	case 0:
		return byDefault
	case Off:
		return 0
	}
	return setting
}

// CheckWait checks the setting of a wait that can be turned off.
func CheckWait(field string, setting time.Duration) error {
	if setting != Off && (setting < 0 || setting > bounds.MaxWait) {
		return check.Errorf(field, "must be mesh.Off or positive, at most 1000h, not %s", setting)
	}
	return nil
}

// CheckTenant checks the Tenant of a mesh.Defaults.
func CheckTenant(header string) error {
	if header != "" && (travel.List{header}).Check() != nil {
		return check.Errorf("defaults.tenant", `must name a header that WithContextHeaders accepts, such as "tenant", not %.80q`, header)
	}
	return nil
}
