-- Failed and skipped events once more, narrow: counting them by their error, and finding the latest, must not read the wide rows
-- of the outbox among a million others. An index of the outbox could not do it: success changes status and updated_at.

create table if not exists {{schema}}.failure (
    seq             bigint primary key, -- of the event's row
    fingerprint     bigint not null,    -- of consumer, types and error: a group's name. A number is counted in a third of a text's time
    skipped         boolean not null,   -- it does not fail any more: an operator skipped it
    postponed       boolean not null,   -- its handler asked for a later delivery, which was no attempt
    next_retry_at   timestamptz,        -- null: exhausted, or skipped
    first_failed_at timestamptz not null,
    failed_at       timestamptz not null,
    created_at      timestamptz not null, -- of the event
    consumer        text not null,
    event_type      text not null,
    aggregate_type  text not null,
    error_code      text not null
) with (autovacuum_vacuum_scale_factor = 0.05, autovacuum_analyze_scale_factor = 0.05);
delete from {{schema}}.failure; -- a former outbox may have left some
create index if not exists failure_failed_at on {{schema}}.failure (failed_at, seq);

do $$
declare
    reader text;
begin
    for reader in
        select distinct case grantee when 0 then 'public' else grantee::regrole::text end
        from pg_class, aclexplode(coalesce(relacl, acldefault('r', relowner)))
        where oid = '{{schema}}.outbox'::regclass and privilege_type = 'SELECT'
    loop
        execute 'grant select on {{schema}}.failure to ' || reader;
    end loop;
end $$;

-- The text of an error without what differs from event to event: quoted values, and words with a digit in them. Package mesh has
-- the same in Go, for failures that have no row here.
create or replace function {{schema}}.error_pattern(message text) returns text language sql immutable parallel safe as $$
    select regexp_replace(regexp_replace(regexp_replace(regexp_replace(left(message, 500),
        '"[^"]*"|`[^`]*`', '*', 'g'),
        '(^|[^A-Za-z0-9])''[^'']*''', '\1*', 'g'),
        '[A-Za-z0-9_-]*[0-9][A-Za-z0-9_-]*', '*', 'g'),
        '[*]([.:,+/]?[*])+', '*', 'g')
$$;

create or replace function {{schema}}.error_fingerprint(consumer text, event_type text, aggregate_type text, code text, message text)
returns bigint language sql stable parallel safe as $$
    select ('x' || left(encode(sha256(convert_to(concat_ws(e'\n', consumer, event_type, aggregate_type, code, {{schema}}.error_pattern(message)), 'UTF8')), 'hex'), 16))::bit(64)::bigint
$$;

-- Whoever may write the outbox needs no right to the table of failures.
create or replace function {{schema}}.follow_failure() returns trigger language plpgsql security definer set search_path = pg_catalog, pg_temp as $$
begin
    if tg_op = 'TRUNCATE' then
        delete from {{schema}}.failure;
    elsif tg_op = 'DELETE' then
        delete from {{schema}}.failure where seq = old.seq;
    elsif new.status not in ('failed', 'skipped') then
        delete from {{schema}}.failure where seq = new.seq;
    elsif (new.status, new.generation, new.attempt) is distinct from (old.status, old.generation, old.attempt) then
        insert into {{schema}}.failure as f values (new.seq,
            {{schema}}.error_fingerprint(new.consumer, new.event_type, new.aggregate_type, coalesce(new.error_code, ''), coalesce(new.error_message, '')),
            new.status = 'skipped', coalesce(new.tracked_status = 'redeliver', false) and new.next_retry_at is not null, new.next_retry_at, new.updated_at, new.updated_at, new.created_at,
            new.consumer, new.event_type, new.aggregate_type, coalesce(new.error_code, ''))
        on conflict (seq) do update set fingerprint = excluded.fingerprint, skipped = excluded.skipped, postponed = excluded.postponed,
            next_retry_at = excluded.next_retry_at, failed_at = excluded.failed_at, error_code = excluded.error_code;
    end if;
    return null;
end $$;

-- After the update, and with a condition: a success pays for one comparison, and stays HOT.
drop trigger if exists follow_failure on {{schema}}.outbox;
create trigger follow_failure after update on {{schema}}.outbox for each row
    when (old.status in ('failed', 'skipped') or new.status in ('failed', 'skipped')) execute function {{schema}}.follow_failure();
drop trigger if exists follow_purge on {{schema}}.outbox;
create trigger follow_purge after delete on {{schema}}.outbox for each row
    when (old.status in ('failed', 'skipped')) execute function {{schema}}.follow_failure();
drop trigger if exists follow_truncate on {{schema}}.outbox;
create trigger follow_truncate after truncate on {{schema}}.outbox execute function {{schema}}.follow_failure();
