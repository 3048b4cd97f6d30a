-- debounce() is Write with an Event.Debounce, or Publish if the consumer is null.
create function {{schema}}.debounce(
    quiet interval, consumer text, event_type text, aggregate_type text, aggregate_id text, payload bytea,
    at_most interval default null, key text default null, headers jsonb default null, content_type text default null,
    trace_id text default null, traceparent text default null, tracestate text default null, max_retries integer default null
) returns jsonb language plpgsql as $$
declare
    fresh_key text := 'debounce:' || gen_random_uuid();
    problem text;
    e record;
    tenant_part text;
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
    tenant_part := coalesce(chr(31) || encode(sha256(convert_to(nullif(e.headers ->> 'tenant', ''), 'UTF8')), 'hex'), '');
    key := case when key is null then aggregate_type || chr(31) || aggregate_id when tenant_part <> '' then chr(31) || key else key end || tenant_part;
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

-- The same for a payload of text, json or jsonb. Postgres takes a parameter without a type as text.
create function {{schema}}.debounce(
    quiet interval, consumer text, event_type text, aggregate_type text, aggregate_id text, payload text,
    at_most interval default null, key text default null, headers jsonb default null, content_type text default null,
    trace_id text default null, traceparent text default null, tracestate text default null, max_retries integer default null
) returns jsonb language sql as $$
    select {{schema}}.debounce($1, $2, $3, $4, $5, convert_to($6::text, 'UTF8'), $7, $8, $9, $10, $11, $12, $13, $14)
$$;

create function {{schema}}.debounce(
    quiet interval, consumer text, event_type text, aggregate_type text, aggregate_id text, payload json,
    at_most interval default null, key text default null, headers jsonb default null, content_type text default null,
    trace_id text default null, traceparent text default null, tracestate text default null, max_retries integer default null
) returns jsonb language sql as $$
    select {{schema}}.debounce($1, $2, $3, $4, $5, convert_to($6::text, 'UTF8'), $7, $8, $9, $10, $11, $12, $13, $14)
$$;

create function {{schema}}.debounce(
    quiet interval, consumer text, event_type text, aggregate_type text, aggregate_id text, payload jsonb,
    at_most interval default null, key text default null, headers jsonb default null, content_type text default null,
    trace_id text default null, traceparent text default null, tracestate text default null, max_retries integer default null
) returns jsonb language sql as $$
    select {{schema}}.debounce($1, $2, $3, $4, $5, convert_to($6::text, 'UTF8'), $7, $8, $9, $10, $11, $12, $13, $14)
$$;

-- A due event of another server loses its key, as if the relay had moved it. The write then makes a new event.
create function {{schema}}.debounce_written() returns trigger language plpgsql as $$
begin
    new.debounce_server := pg_postmaster_start_time();
    if tg_op = 'UPDATE' then
        return new;
    elsif tg_table_name = 'scheduled' then
        update {{schema}}.scheduled set debounce_key = null
        where debounce_key = new.debounce_key and event_type = new.event_type and consumer = new.consumer
            and not_before <= clock_timestamp() and debounce_server is distinct from new.debounce_server;
    else
        update {{schema}}.topic_scheduled set debounce_key = null
        where debounce_key = new.debounce_key and event_type = new.event_type
            and not_before <= clock_timestamp() and debounce_server is distinct from new.debounce_server;
    end if;
    return new;
end $$;
create trigger debounce_written before insert or update of idempotency_key on {{schema}}.scheduled for each row
    when (new.debounce_key is not null) execute function {{schema}}.debounce_written();
create trigger debounce_written before insert or update of idempotency_key on {{schema}}.topic_scheduled for each row
    when (new.debounce_key is not null) execute function {{schema}}.debounce_written();

-- The default key is the aggregate's type and id, and a digest of any tenant. They are joined by a control
-- character, which no explicit key can hold. A tenant's explicit key has the same form, with no type, and the key in place of the id.
-- A stored key may be the id alone, and a writer may not have known the tenant yet. A write joins such an event of its own
-- aggregate, which could otherwise be delivered after it, with older content. The lock lets only one tenant join.
create function {{schema}}.debounce_keyed() returns trigger language plpgsql as $$
declare
    explicit text := case when left(new.debounce_key, 1) = chr(31) then split_part(new.debounce_key, chr(31), 2) end;
    shorter text[] := case when explicit is not null then array[explicit]
        else array_remove(array[new.aggregate_id, new.aggregate_type || chr(31) || new.aggregate_id], new.debounce_key) end;
    waiting text;
begin
    if tg_op = 'UPDATE' then
        new.debounce_former_key := coalesce(old.debounce_former_key, old.debounce_key);
        return new;
    elsif tg_table_name = 'scheduled' then
        select debounce_key into waiting from {{schema}}.scheduled
        where debounce_key = any(shorter) and event_type = new.event_type and consumer = new.consumer
            and (explicit is not null or aggregate_type = new.aggregate_type and aggregate_id = new.aggregate_id)
            and (headers ->> 'tenant' is null or headers ->> 'tenant' = new.headers ->> 'tenant') for update;
    else
        select debounce_key into waiting from {{schema}}.topic_scheduled
        where debounce_key = any(shorter) and event_type = new.event_type
            and (explicit is not null or aggregate_type = new.aggregate_type and aggregate_id = new.aggregate_id)
            and (headers ->> 'tenant' is null or headers ->> 'tenant' = new.headers ->> 'tenant') for update;
    end if;
    new.debounce_key := coalesce(waiting, new.debounce_key);
    new.debounce_former_key := explicit; -- a cancel may not know the tenant
    return new;
end $$;
create trigger debounce_joined before insert on {{schema}}.scheduled for each row
    when (strpos(new.debounce_key, chr(31)) > 0) execute function {{schema}}.debounce_keyed();
create trigger debounce_joined before insert on {{schema}}.topic_scheduled for each row
    when (strpos(new.debounce_key, chr(31)) > 0) execute function {{schema}}.debounce_keyed();
create trigger debounce_released before update of debounce_key on {{schema}}.scheduled for each row
    when (old.debounce_key is not null and new.debounce_key is null) execute function {{schema}}.debounce_keyed();
create trigger debounce_released before update of debounce_key on {{schema}}.topic_scheduled for each row
    when (old.debounce_key is not null and new.debounce_key is null) execute function {{schema}}.debounce_keyed();

-- cancel_debounced() deletes the waiting debounced events of a type that have the key, or else are about the aggregate. It
-- returns their number. A null consumer means published events.
create function {{schema}}.cancel_debounced(
    consumer text, event_type text, aggregate_type text default null, aggregate_id text default null, key text default null,
    tenant text default null
) returns integer language plpgsql as $$
declare
    place text := '{{schema}}.topic_scheduled';
    named text := $where$event_type = $2 and (headers ->> 'tenant' = nullif($6, '')) is not false$where$;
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
        named := named || ' and aggregate_type = $3 and aggregate_id = $4 and debounce_until is not null';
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
