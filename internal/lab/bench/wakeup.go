package bench

import (
	"context"
	"fmt"
	"strings"
	"time"

	"jetmesh/internal/retry"
)

// forceWakeUp installs a trigger that overrides meta.relay_asleep, the flag that makes writers notify. The trigger
// saves the relay's own value in bench_wake_up, and setting the flag to null reapplies the saved value. The trigger
// sees the latest committed values, because it runs while the meta row is locked.
const forceWakeUp = `
create table {{schema}}.bench_wake_up (forced text not null, asleep boolean not null);
insert into {{schema}}.bench_wake_up select 'mesh', relay_asleep from {{schema}}.meta;
create function {{schema}}.bench_wake_up() returns trigger language plpgsql as $$
begin
	if new.relay_asleep is not null then
		update {{schema}}.bench_wake_up set asleep = new.relay_asleep;
	end if;
	select case forced when 'never' then false when 'always' then true else asleep end into new.relay_asleep from {{schema}}.bench_wake_up;
	return new;
end $$;
create trigger bench_wake_up before update of relay_asleep on {{schema}}.meta for each row execute function {{schema}}.bench_wake_up();`

// installWakeUpTrigger prepares a new outbox for force.
func (w *writers) installWakeUpTrigger(ctx context.Context) error {
	if _, err := w.pool.Exec(ctx, strings.ReplaceAll(forceWakeUp, "{{schema}}", w.quotedSchema())); err != nil {
		return fmt.Errorf("prepare the outbox: %w", err)
	}
	return nil
}

// force sets when writers notify, from the next transaction on.
func (w *writers) force(ctx context.Context, wake wakeUp) error {
	if _, err := w.pool.Exec(ctx, `update `+w.table("bench_wake_up")+` set forced = $1`, string(wake)); err != nil {
		return fmt.Errorf("force the wake-up: %w", err)
	}
	// Use a separate transaction: waiting for the relay's update while holding the lock above would deadlock.
	if _, err := w.pool.Exec(ctx, `update `+w.table("meta")+` set relay_asleep = null`); err != nil {
		return fmt.Errorf("force the wake-up: %w", err)
	}
	return nil
}

// sampleFlag reads relay_asleep periodically until stop is called. It counts the samples only for wakeMesh, but runs
// for all variants so that they have the same load.
func (w *writers) sampleFlag(ctx context.Context, wake wakeUp) (stop func() error) {
	ctx, cancel := context.WithCancel(ctx)
	ended := make(chan error, 1)
	go func() {
		var asleep bool
		for pause := writersWarmUp; retry.Sleep(ctx, pause) == nil; pause = 50 * time.Millisecond {
			if err := w.pool.QueryRow(ctx, `select relay_asleep from `+w.table("meta")).Scan(&asleep); err != nil {
				if ctx.Err() == nil {
					ended <- fmt.Errorf("read table meta: %w", err)
					return
				}
				break
			}
			if wake == wakeMesh {
				w.samples++
				if asleep {
					w.asleepSamples++
				}
			}
		}
		ended <- nil
	}()
	return func() error {
		cancel()
		return <-ended
	}
}
