-- The timings that were replaced before a relay had made all their events, the oldest first.
alter table {{schema}}.recurring add column if not exists former_timings jsonb not null default '[]',
    alter column since set default clock_timestamp();

-- New times apply from now on. The times until now keep the timing that they had. A relay of 0.4 reads only since and next_at.
create or replace function {{schema}}.recurring_retimed() returns trigger language plpgsql as $$
declare
    moment timestamptz := clock_timestamp() + old.ahead; -- a relay may have made events since the transaction began
    last jsonb := old.former_timings -> -1;
begin
    new.problem := null;
    new.check_at := case when not new.paused then now() end;
    if old.paused and coalesce(old.next_at <= (last ->> 'until')::timestamptz, old.since = (last ->> 'since')::timestamptz) then
        return new; -- the pause has stored the timing of its overdue times
    end if;
    if old.check_at is null or old.next_at > moment then
        new.former_timings := '[]';
    else
        if old.next_at is null and (last ->> 'until')::timestamptz is distinct from old.since then
            new.former_timings := '[]'; -- they are from before a pause
        end if;
        new.former_timings := new.former_timings || jsonb_build_object('cron', old.cron, 'zone', old.zone,
            'every_ms', (extract(epoch from old.every) * 1000)::bigint, 'since', old.since, 'until', moment);
    end if;
    if old.next_at > moment or old.next_at is null then
        new.since := moment;
        new.next_at := null;
    end if;
    -- After a rollback, the former version waits for minutes until the newer one is surely gone. Its times meanwhile count as missed.
    -- A time that both versions have makes one event, since its id is the same. That needs the same consumer and type.
    if new.version = any(old.former) and old.check_at is not null and old.next_at > moment then
        new.since := least(moment, greatest(old.declared_at + old.ahead, old.since, moment - interval '5 minutes',
            case when (old.consumer, old.event_type) <> (new.consumer, new.event_type) then old.last_at end));
    end if;
    return new;
end $$;

-- The zone is among the schedule's headers, so that a relay of 0.4 passes it on too. An event has room for 61 of them.
create or replace function {{schema}}.recurring_zoned() returns trigger language plpgsql as $$
begin
    new.headers := new.headers - 'jetmesh-zone';
    if new.zone not in ('', 'UTC') and (select count(*) from jsonb_object_keys(new.headers)) < 61 then
        new.headers := new.headers || jsonb_build_object('jetmesh-zone', new.zone);
    end if;
    return new;
end $$;
drop trigger if exists recurring_zoned on {{schema}}.recurring;
create trigger recurring_zoned before insert or update of zone, headers on {{schema}}.recurring for each row execute function {{schema}}.recurring_zoned();
update {{schema}}.recurring set headers = headers where zone not in ('', 'UTC');

-- An expression is stored in a form that relays of 0.4 parse: weekdays that end on Sunday, such as 7 or fri-sun, become a list.
-- This is a trigger, because a role that may call recur() may lack the right to call a new function.
create or replace function {{schema}}.recurring_respelled() returns trigger language plpgsql as $$
declare
    fields text[] := array(select (regexp_matches(new.cron, '[^[:space:]]+', 'g'))[1]);
    items text[] := '{}';
    item text;
    part text[];
    low integer;
begin
    if cardinality(fields) = 1 and fields[1] like '@%' then
        new.cron := lower(new.cron collate "C");
    end if;
    if cardinality(fields) <> 5 then
        return new;
    end if;
    foreach item in array string_to_array(fields[5], ',') loop
        part := regexp_match(lower(item collate "C"), '^(0?[0-7]|sun|mon|tue|wed|thu|fri|sat)(?:-(0?[07]|sun))?(?:/([1-9][0-9]?))?$');
        low := coalesce(array_position(array['sun', 'mon', 'tue', 'wed', 'thu', 'fri', 'sat'], part[1]) - 1, part[1]::integer);
        if low = 7 or part[2] in ('7', '07') or part[2] is not null and low > 0 then
            item := (select string_agg((d % 7)::text, ',' order by d) from generate_series(low, 7, coalesce(part[3]::integer, 1)) d);
        end if;
        items := items || item;
    end loop;
    if array_to_string(items, ',') <> fields[5] then
        new.cron := array_to_string(fields[1:4] || array_to_string(items, ','), ' ');
    end if;
    return new;
end $$;
-- Triggers run by name, so recurring_retimed compares the stored forms.
drop trigger if exists recurring_respelled on {{schema}}.recurring;
create trigger recurring_respelled before insert or update of cron on {{schema}}.recurring for each row execute function {{schema}}.recurring_respelled();
update {{schema}}.recurring set cron = cron where problem is not null; -- 0.4 stored these spellings, and called them wrong

-- recur() declares a recurring event, or changes it. The event is published if the consumer is null.
create or replace function {{schema}}.recur(
    name text, consumer text, event_type text, aggregate_type text, aggregate_id text, payload bytea,
    cron text default null, zone text default null, every interval default null, missed text default 'one', skip_unsettled boolean default false,
    headers jsonb default null, content_type text default null, max_retries integer default null
) returns void language plpgsql as $$
#variable_conflict use_variable
declare
    problem text;
    e record;
begin
    problem := case when name is null or name !~ '^[A-Za-z0-9][A-Za-z0-9._:-]*$' or length(name) > 128
            then 'name must be 1 to 128 of A-Z a-z 0-9 . _ : -, and begin with a letter or digit'
        when (cron is null) = (every is null) then 'give either cron or every'
        when every not between '1 s' and '10000 hours' or date_trunc('month', every) <> '0' then 'every must be between 1 s and 10000 hours, without months'
        when every is not null and zone is not null then 'zone applies only to cron'
        when zone !~ '^(UTC|[A-Z][A-Za-z]+(/[A-Z][A-Za-z0-9_+-]*)+)$' and not exists (select from pg_timezone_names z where z.name = zone and zone ~ '^[A-Z]')
            then 'zone must be a name like Europe/Berlin'
        when cron !~ '^[[:space:]]*(@[A-Za-z]+|[^[:space:]]+([[:space:]]+[^[:space:]]+){4})[[:space:]]*$' or length(cron) > 1024
            then 'cron must have five fields, such as "0 3 * * *"'
        when (missed in ('one', 'all', 'none')) is not true then 'missed must be one, all or none'
        when jsonb_typeof(headers) = 'object' and (select count(*) from jsonb_object_keys(headers)) > 61 then 'headers may have at most 61 entries' end;
    if problem is not null then
        raise invalid_parameter_value using message = format('outbox: recurring event %s refused: %s', {{schema}}.write_quote(name, 128), problem);
    end if;
    perform now() at time zone zone; -- refuses an unknown zone
    e := {{schema}}.checked_event(nullif(consumer, ''), event_type, aggregate_type, aggregate_id, payload,
        case when jsonb_typeof(coalesce(nullif(headers, 'null'), '{}')) = 'object'
            then coalesce(nullif(headers, 'null'), '{}') || jsonb_build_object('jetmesh-recurring', name, 'jetmesh-missed', repeat('9', 18)) else headers end,
        content_type, null, null, null, max_retries, null);
    insert into {{schema}}.recurring as r (name, cron, zone, every, missed, skip_unsettled, consumer, event_type, aggregate_type, aggregate_id, payload,
        content_type, headers, max_retries)
    values (name, coalesce(cron, ''), coalesce(zone, ''), coalesce(every, '0'), missed, skip_unsettled is true, coalesce(consumer, ''), event_type,
        aggregate_type, aggregate_id, coalesce(payload, ''), e.content_type, e.headers - 'jetmesh-recurring' - 'jetmesh-missed', e.max_retries)
    on conflict on constraint recurring_pkey do update set
        (cron, zone, every, missed, skip_unsettled, consumer, event_type, aggregate_type, aggregate_id, payload, content_type, headers, max_retries) =
            (excluded.cron, excluded.zone, excluded.every, excluded.missed, excluded.skip_unsettled, excluded.consumer, excluded.event_type,
            excluded.aggregate_type, excluded.aggregate_id, excluded.payload, excluded.content_type, excluded.headers, excluded.max_retries),
        version = null, former = null, declared_at = null, contested_at = null, changed_at = now()
    where (r.declared_at > now() - interval '3 minutes') is not true
        and (nullif(r.headers ->> 'tenant', '') <> nullif(excluded.headers ->> 'tenant', '')) is not true;
    if not found then
        perform from {{schema}}.recurring r where r.name = name and nullif(r.headers ->> 'tenant', '') <> nullif(headers ->> 'tenant', '');
        if found then
            raise unique_violation using message = format('outbox: the name "%s" belongs to a schedule of another tenant: put the tenant into the name', name);
        end if;
        raise unique_violation using message = format('outbox: a running process declares the recurring event "%s": choose another name', name);
    end if;
end $$;
