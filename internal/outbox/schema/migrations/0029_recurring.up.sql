-- A debounced event is a scheduled event with a key under which later writes replace it.
alter table {{schema}}.scheduled add column if not exists debounce_key text, add column if not exists debounce_until timestamptz;
alter table {{schema}}.topic_scheduled add column if not exists debounce_key text, add column if not exists debounce_until timestamptz;
create unique index if not exists scheduled_debounce on {{schema}}.scheduled (debounce_key, event_type, consumer) where debounce_key is not null;
create unique index if not exists topic_scheduled_debounce on {{schema}}.topic_scheduled (debounce_key, event_type) where debounce_key is not null;

-- For those who wait for a published event.
alter table {{schema}}.topic_subscriber
    add column if not exists known_since timestamptz, -- when a running relay learned of the subscriber; null if unknown
    add column if not exists taps_only boolean not null default false; -- it gets no copies, because it has taps but no owner

-- Events that recur. The relay puts each occurrence into table scheduled or topic_scheduled.
create table if not exists {{schema}}.recurring (
    name           text primary key,
    cron           text not null default '',
    zone           text not null default '',
    every          interval not null default '0',
    missed         text not null default 'one' check (missed in ('one', 'all', 'none')),
    skip_unsettled boolean not null default false,

    consumer       text not null, -- '' publishes the event
    event_type     text not null,
    aggregate_type text not null,
    aggregate_id   text not null,
    payload        bytea not null,
    content_type   text not null,
    headers        jsonb not null default '{}' check (jsonb_typeof(headers) = 'object'),
    max_retries    integer check (max_retries >= 0),

    -- Of a schedule from code. All are null for one from SQL.
    version        text,        -- a digest of its definition
    former         text[],      -- the versions that it has replaced
    declared_at    timestamptz, -- when a process last declared this version
    contested_at   timestamptz, -- when a process last declared another
    changed_at     timestamptz not null default now(),

    since          timestamptz not null default now(), -- while next_at is null, the next occurrence is the first after this time
    next_at        timestamptz,
    check_at       timestamptz default now(), -- when the relay looks at the row; null while it is paused or wrong
    ahead          interval not null default '0', -- how far a test has advanced the schedule's clock
    paused         boolean not null default false,
    problem        text,        -- why the relay cannot follow the schedule
    last_at        timestamptz, -- the time of the latest event
    last_event_id  uuid,
    skipped        integer not null default 0 -- occurrences since then, because that event is unsettled
) with (fillfactor = 50);
create index if not exists recurring_check on {{schema}}.recurring (check_at) where check_at is not null;
alter table {{schema}}.recurring alter column payload set statistics 0, alter column headers set statistics 0;

-- Every relay polls this column along with table scheduled. A missing grant must not stop scheduled events.
grant select (check_at) on {{schema}}.recurring to public;

-- A role that writes events may declare schedules, and one that reads events may list them. A role that updates events, as a
-- relay or an operator does, may follow and change schedules.
do $$
declare
    g record;
begin
    for g in
        select distinct privilege_type, case grantee when 0 then 'public' else grantee::regrole::text end as role
        from pg_class, aclexplode(coalesce(relacl, acldefault('r', relowner)))
        where oid = '{{schema}}.outbox'::regclass and privilege_type in ('SELECT', 'INSERT', 'UPDATE')
    loop
        execute 'grant ' || case g.privilege_type when 'SELECT' then 'select' when 'INSERT' then 'insert, update, delete' else 'update, delete' end
            || ' on {{schema}}.recurring to ' || g.role;
        if g.privilege_type = 'UPDATE' then
            execute 'grant insert on {{schema}}.scheduled, {{schema}}.topic_scheduled to ' || g.role;
        end if;
    end loop;
end $$;

-- A private part of the functions below. It has write() or publish() check and complete an event, and undoes their insert.
create or replace function {{schema}}.checked_event(
    consumer text, event_type text, aggregate_type text, aggregate_id text, payload bytea, inout headers jsonb, inout content_type text,
    inout trace_id text, traceparent text, tracestate text, inout max_retries integer, idempotency_key text, out id uuid
) language plpgsql as $$
declare
    place text := 'outbox';
begin
    if consumer is null then
        place := 'topic_scheduled';
        id := {{schema}}.publish($2, $3, $4, $5, $12, $6, $7, $8, $9, $10, $11, not_before => '2199-01-01') ->> 'id';
    else
        id := {{schema}}.write($1, $2, $3, $4, $5, $12, $6, $7, $8, $9, $10, $11) ->> 'id';
    end if;
    execute 'select headers, content_type, trace_id, max_retries from {{schema}}.' || place || ' where id = $1'
        into headers, content_type, trace_id, max_retries using id;
    raise sqlstate 'JM013';
exception when sqlstate 'JM013' then
end $$;

-- debounce() is Write with an Event.Debounce, or Publish if the consumer is null.
create or replace function {{schema}}.debounce(
    quiet interval, consumer text, event_type text, aggregate_type text, aggregate_id text, payload bytea,
    at_most interval default null, key text default null, headers jsonb default null, content_type text default null,
    trace_id text default null, traceparent text default null, tracestate text default null, max_retries integer default null
) returns jsonb language plpgsql as $$
declare
    fresh_key text := 'debounce:' || gen_random_uuid();
    problem text;
    e record;
    waiting uuid;
begin
    key := coalesce(nullif(key, ''), aggregate_id);
    at_most := coalesce(at_most, 10 * quiet);
    consumer := nullif(consumer, '');
    e := {{schema}}.checked_event(consumer, event_type, aggregate_type, aggregate_id, payload, headers, content_type, trace_id, traceparent, tracestate,
        max_retries, fresh_key);
    problem := case when (quiet between '1 ms' and '1000 hours') is not true then 'quiet must be between 1 ms and 1000 hours'
        when at_most not between quiet and '10000 hours' then 'at_most must be between quiet and 10000 hours'
        else {{schema}}.write_text_problem('key', key, 255) end;
    if problem is not null then
        raise invalid_parameter_value using message = 'outbox: event refused: ' || problem;
    end if;
    execute format($insert$
        insert into {{schema}}.%1$s as s (%2$s id, event_type, aggregate_type, aggregate_id, idempotency_key, payload, content_type, headers, trace_id,
            max_retries, debounce_key, not_before, debounce_until)
        values (%3$s $2, $3, $4, $5, $6, $7, $8, $9, $10, $11, $12, clock_timestamp() + $13, clock_timestamp() + $14)
        on conflict (%2$s debounce_key, event_type) where debounce_key is not null do update set
            (aggregate_type, aggregate_id, idempotency_key, payload, content_type, headers, trace_id, max_retries, occurred_at) =
                ($4, $5, $6, $7, $8, $9, $10, $11, null),
            not_before = least(clock_timestamp() + $13, s.debounce_until),
            debounce_key = case when s.debounce_until > clock_timestamp() then s.debounce_key end
        returning id
    $insert$, variadic case when consumer is null then array['topic_scheduled', '', ''] else array['scheduled', 'consumer,', '$1,'] end)
    into waiting using consumer, e.id, event_type, aggregate_type, aggregate_id, fresh_key, coalesce(payload, ''), e.content_type, e.headers, e.trace_id,
        e.max_retries, key, quiet, at_most;
    return jsonb_build_object('id', waiting, 'replaced', waiting <> e.id);
end $$;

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
        when zone !~ '^(UTC|[A-Z][A-Za-z]+(/[A-Z][A-Za-z0-9_+-]*)+)$' then 'zone must be a name like Europe/Berlin'
        when cron !~ '^ *(@[a-z]+|[^ ]+( +[^ ]+){4}) *$' or length(cron) > 255 then 'cron must have five fields, such as "0 3 * * *"'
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
    where (r.declared_at > now() - interval '3 minutes') is not true;
    if not found then
        raise unique_violation using message = format('outbox: a running process declares the recurring event "%s": choose another name', name);
    end if;
end $$;

-- New times apply from now on. An occurrence that is already due is still made.
create or replace function {{schema}}.recurring_retimed() returns trigger language plpgsql as $$
begin
    if old.next_at > now() + old.ahead or old.next_at is null then
        new.since := now() + old.ahead;
        new.next_at := null;
    end if;
    new.problem := null;
    new.check_at := case when not new.paused then now() end;
    return new;
end $$;
drop trigger if exists recurring_retimed on {{schema}}.recurring;
create trigger recurring_retimed before update of cron, zone, every on {{schema}}.recurring for each row
    when ((old.cron, old.zone, old.every) is distinct from (new.cron, new.zone, new.every)) execute function {{schema}}.recurring_retimed();

-- The same for a payload of text, json or jsonb. Postgres takes a parameter without a type as text.
do $$
declare
    payload_type text;
begin
    foreach payload_type in array array['text', 'json', 'jsonb'] loop
        execute format($create$
            create or replace function {{schema}}.debounce(
                quiet interval, consumer text, event_type text, aggregate_type text, aggregate_id text, payload %1$s,
                at_most interval default null, key text default null, headers jsonb default null, content_type text default null,
                trace_id text default null, traceparent text default null, tracestate text default null, max_retries integer default null
            ) returns jsonb language sql as $body$
                select {{schema}}.debounce($1, $2, $3, $4, $5, convert_to($6::text, 'UTF8'), $7, $8, $9, $10, $11, $12, $13, $14)
            $body$;
            create or replace function {{schema}}.recur(
                name text, consumer text, event_type text, aggregate_type text, aggregate_id text, payload %1$s,
                cron text default null, zone text default null, every interval default null, missed text default 'one', skip_unsettled boolean default false,
                headers jsonb default null, content_type text default null, max_retries integer default null
            ) returns void language sql as $body$
                select {{schema}}.recur($1, $2, $3, $4, $5, convert_to($6::text, 'UTF8'), $7, $8, $9, $10, $11, $12, $13, $14)
            $body$
        $create$, payload_type);
    end loop;
end $$;
