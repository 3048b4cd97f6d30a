-- Lets the relay keep the order of an aggregate's events.

alter table {{schema}}.meta add column if not exists ordered_consumers text[] not null default '{}';
alter table {{schema}}.outbox add column if not exists place bigint, add column if not exists passed_in integer;

create index if not exists outbox_line on {{schema}}.outbox
    (hashtextextended(aggregate_id, hashtextextended(aggregate_type, hashtextextended(consumer, 0))), coalesce(place, seq)) where tracked_status <> 'skipped';
create index if not exists outbox_held on {{schema}}.outbox
    (consumer, hashtextextended(aggregate_id, hashtextextended(aggregate_type, hashtextextended(consumer, 0)))) where tracked_status = 'held';

-- The events of flows and recurring events no longer wait for others.
update {{schema}}.outbox set updated_at = now(), tracked_status = case when published_at is null then 'replay' else 'redeliver' end
where tracked_status = 'held' and (headers ?| array['flow-key', 'jetmesh-recurring'] or event_type = 'flow.timer' or consumer = 'jetmesh-commands');

-- No event waits in a process any more.
do $$
declare
    body constant text := $body$
declare
    kind text;
begin
    if tg_op = 'UPDATE' and new.status = 'failed' and new.next_retry_at is not null and new.wait_after >= array[new.generation, new.attempt] then
        kind := new.wait_kind;
    end if;
    if tg_op = 'TRUNCATE' then
        delete from {{schema}}.failure;
    elsif tg_op = 'DELETE' then
        delete from {{schema}}.failure where seq = old.seq;
    elsif new.status not in ('failed', 'skipped') then
        delete from {{schema}}.failure where seq = new.seq;
    elsif (new.status, new.generation, new.attempt) is distinct from (old.status, old.generation, old.attempt) then
        insert into {{schema}}.failure as f values (new.seq,
            {{schema}}.error_fingerprint(new.consumer, new.event_type, new.aggregate_type, coalesce(new.error_code, ''), coalesce(new.error_message, '')),
            new.status = 'skipped', coalesce(new.tracked_status = 'redeliver', false) and new.next_retry_at is not null, new.next_retry_at,
            -- A replay has deleted the row that had the time of the first failure.
            least(new.updated_at, (select min(a.started_at + a.duration_ms * interval '1 ms') from {{schema}}.outbox_attempt a
                where new.generation > 0 and a.event_id = new.id and a.generation < new.generation and a.error_code <> '')),
            new.updated_at, new.created_at,
            new.consumer, new.event_type, new.aggregate_type, coalesce(new.error_code, ''),
            {{schema}}.error_variant(new.error_message), {{schema}}.error_searchable(new.error_message),
            coalesce(kind in ('postponed', 'cancelled'), false))
        on conflict (seq) do update set fingerprint = excluded.fingerprint, skipped = excluded.skipped, postponed = excluded.postponed,
            next_retry_at = excluded.next_retry_at, failed_at = excluded.failed_at, error_code = excluded.error_code,
            variant = excluded.variant, error_text = excluded.error_text, planned = excluded.planned,
            -- An event that has only been postponed has not been failing.
            first_failed_at = case when f.planned and old.retry_count = 0 and new.retry_count > 0 then excluded.first_failed_at else f.first_failed_at end;
    elsif new.error_message is distinct from old.error_message then -- an erasure
        update {{schema}}.failure set error_text = {{schema}}.error_searchable(new.error_message) where seq = new.seq;
    end if;
    return null;
end $body$;

    f constant regprocedure := '{{schema}}.follow_failure()';
    creator constant regrole := (select proowner from pg_proc where oid = f);
begin
    if not pg_has_role(creator, 'usage') then
        raise insufficient_privilege using message = format(
            'role %s owns follow_failure() in schema {{schema}}: migrate as that role, or give the function to %I', creator, current_user);
    end if;
    -- The function's present header has an operator's settings, which a plain "create or replace" would reset.
    execute format('%s as %L', split_part(pg_get_functiondef(f), E'\nAS $', 1), body);
end $$;
alter table {{schema}}.outbox drop column if exists wait_since;
alter table {{schema}}.failure drop column if exists planned_in_order;
