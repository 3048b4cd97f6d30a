-- An overdue event loses its debounce_key before the relay moves it. Until then, a cancel must still find it by that key.
alter table {{schema}}.scheduled add column if not exists debounce_former_key text;
alter table {{schema}}.topic_scheduled add column if not exists debounce_former_key text;
create index if not exists scheduled_debounce_former on {{schema}}.scheduled (debounce_former_key) where debounce_former_key is not null;
create index if not exists topic_scheduled_debounce_former on {{schema}}.topic_scheduled (debounce_former_key) where debounce_former_key is not null;

-- The default key is the aggregate's type and id, and a digest of any tenant. They are joined by a control
-- character, which no explicit key can hold.
-- Release 0.4 uses the id alone, and a writer may not have known the tenant yet. A write joins such an event of its own
-- aggregate, which could otherwise be delivered after it, with older content. The lock lets only one tenant join.
create or replace function {{schema}}.debounce_keyed() returns trigger language plpgsql as $$
declare
    shorter text[] := array_remove(array[new.aggregate_id, new.aggregate_type || chr(31) || new.aggregate_id], new.debounce_key);
    waiting text;
begin
    if tg_op = 'UPDATE' then
        new.debounce_former_key := old.debounce_key;
        return new;
    elsif tg_table_name = 'scheduled' then
        select debounce_key into waiting from {{schema}}.scheduled
        where debounce_key = any(shorter) and event_type = new.event_type and consumer = new.consumer
            and aggregate_type = new.aggregate_type and aggregate_id = new.aggregate_id
            and (headers ->> 'tenant' is null or headers ->> 'tenant' = new.headers ->> 'tenant') for update;
    else
        select debounce_key into waiting from {{schema}}.topic_scheduled
        where debounce_key = any(shorter) and event_type = new.event_type
            and aggregate_type = new.aggregate_type and aggregate_id = new.aggregate_id
            and (headers ->> 'tenant' is null or headers ->> 'tenant' = new.headers ->> 'tenant') for update;
    end if;
    new.debounce_key := coalesce(waiting, new.debounce_key);
    return new;
end $$;

-- Triggers run in the order of their names, so debounce_written sees the final key.
drop trigger if exists debounce_joined on {{schema}}.scheduled;
create trigger debounce_joined before insert on {{schema}}.scheduled for each row
    when (strpos(new.debounce_key, chr(31)) > 0) execute function {{schema}}.debounce_keyed();
drop trigger if exists debounce_joined on {{schema}}.topic_scheduled;
create trigger debounce_joined before insert on {{schema}}.topic_scheduled for each row
    when (strpos(new.debounce_key, chr(31)) > 0) execute function {{schema}}.debounce_keyed();
drop trigger if exists debounce_released on {{schema}}.scheduled;
create trigger debounce_released before update of debounce_key on {{schema}}.scheduled for each row
    when (old.debounce_key is not null and new.debounce_key is null) execute function {{schema}}.debounce_keyed();
drop trigger if exists debounce_released on {{schema}}.topic_scheduled;
create trigger debounce_released before update of debounce_key on {{schema}}.topic_scheduled for each row
    when (old.debounce_key is not null and new.debounce_key is null) execute function {{schema}}.debounce_keyed();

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
    key := nullif(key, '');
    at_most := coalesce(at_most, 10 * quiet);
    consumer := nullif(consumer, '');
    e := {{schema}}.checked_event(consumer, event_type, aggregate_type, aggregate_id, payload, headers, content_type, trace_id, traceparent, tracestate,
        max_retries, fresh_key);
    problem := case when (quiet between '1 ms' and '1000 hours') is not true then 'quiet must be between 1 ms and 1000 hours'
        when at_most not between quiet and '10000 hours' then 'at_most must be between quiet and 10000 hours'
        when key is not null then {{schema}}.write_text_problem('key', key, 255) end;
    if problem is not null then
        raise invalid_parameter_value using message = 'outbox: event refused: ' || problem;
    end if;
    key := coalesce(key, aggregate_type || chr(31) || aggregate_id
        || coalesce(chr(31) || encode(sha256(convert_to(nullif(e.headers ->> 'tenant', ''), 'UTF8')), 'hex'), ''));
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

-- cancel_debounced() deletes the waiting debounced events of a type that have the key, or else are about the aggregate. It
-- returns their number. A null consumer means published events.
create or replace function {{schema}}.cancel_debounced(
    consumer text, event_type text, aggregate_type text default null, aggregate_id text default null, key text default null,
    tenant text default null
) returns integer language plpgsql as $$
declare
    place text := '{{schema}}.topic_scheduled';
    named text := 'event_type = $2';
    problem text := {{schema}}.write_text_problem('event_type', event_type, 255);
    seen uuid[];
    cancelled integer;
    kept uuid;
begin
    if consumer <> '' then
        place := '{{schema}}.scheduled';
        named := named || ' and consumer = $1';
    end if;
    if key <> '' then
        problem := coalesce(problem, {{schema}}.write_text_problem('key', key, 255));
        named := named || ' and (debounce_key = $5 or debounce_former_key = $5)';
    else
        problem := coalesce(problem, {{schema}}.write_text_problem('aggregate_type', aggregate_type, 255),
            {{schema}}.write_text_problem('aggregate_id', aggregate_id, 255));
        named := named || ' and aggregate_type = $3 and aggregate_id = $4 and debounce_until is not null'
            || $tenant$ and (headers ->> 'tenant' = nullif($6, '')) is not false$tenant$;
    end if;
    if problem is not null then
        raise invalid_parameter_value using message = 'outbox: cancel refused: ' || problem;
    end if;
    -- A policy makes a delete skip rows without an error. So look for rows that outlast it.
    execute format('with gone as (delete from %1$s where %2$s returning 1) select count(*), array(select id from %1$s where %2$s) from gone', place, named)
        into cancelled, seen using consumer, event_type, aggregate_type, aggregate_id, key, tenant;
    if cardinality(seen) > cancelled then
        execute format('select id from %s where %s and id = any($7)', place, named)
            into kept using consumer, event_type, aggregate_type, aggregate_id, key, tenant, seen;
    end if;
    if kept is not null then
        raise insufficient_privilege using message = format('outbox: event %s is still scheduled: row-level security or a trigger keeps this '
            'database user from deleting it: give the user a policy for delete on %s', kept, place);
    end if;
    return cancelled;
end $$;

-- A role that may debounce may cancel, even where the public may call no new function.
do $$
declare
    role text;
begin
    for role in
        select distinct grantee::regrole::text from pg_proc, aclexplode(proacl)
        where pronamespace = '{{schema}}'::regnamespace and proname = 'debounce' and grantee <> 0
    loop
        execute 'grant execute on function {{schema}}.cancel_debounced(text, text, text, text, text, text) to ' || role;
    end loop;
end $$;
