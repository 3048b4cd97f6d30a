package migration

import (
	"context"
	"time"

	"jetmesh/internal/engine/tuning"
	"jetmesh/internal/pg/anydriver"
	"jetmesh/internal/retry"
)

// refuseRunningRelay begins each migration that shuts programs out. It is SQL, so it also holds for other migration
// tools. Its row lock keeps a standby from taking the lease until the migration has committed. A lease that ends more
// than two of its lengths from now is void, as it is for a relay.
const refuseRunningRelay = `do $$
declare
    lease record;
begin
    select lease_holder as holder, lease_until as ends into lease from {{schema}}.meta for update;
    if lease.holder is not null and lease.ends between clock_timestamp() and clock_timestamp() + interval '10 s' then
        raise exception using errcode = '` + codeRelayRuns + `', message = format(
            'relay %s still works on schema {{schema}}: stop the relays and handlers, back up, and then upgrade', lease.holder);
    end if;
end $$;
`

const codeRelayRuns = "JM002"

// outlastLease repeats migrate while a relay holds the lease, until the lease of a killed relay would have ended.
func outlastLease(ctx context.Context, migrate func() error) error {
	deadline := time.Now().Add(tuning.Default().Lease)
	for {
		isLast := time.Now().After(deadline)
		err := migrate()
		if isLast || anydriver.SQLState(err) != codeRelayRuns || retry.Sleep(ctx, time.Second) != nil {
			return err
		}
	}
}
