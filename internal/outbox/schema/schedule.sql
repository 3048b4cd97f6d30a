-- schedule() is write() with a time in front.
create function {{schema}}.schedule(
    not_before timestamptz, consumer text, event_type text, aggregate_type text, aggregate_id text, payload bytea,
    idempotency_key text default null, headers jsonb default null, content_type text default null,
    trace_id text default null, traceparent text default null, tracestate text default null,
    max_retries integer default null, occurred_at timestamptz default null, id uuid default null
) returns jsonb language plpgsql as $$
declare
    result jsonb;
    e record;
    known record;
begin
    -- write() checks and completes the event. Its row is read, then rolled back.
    begin
        result := {{schema}}.write($2, $3, $4, $5, $6, $7, $8, $9, $10, $11, $12, $13, $14, $15);
        if result -> 'existed' then
            return result;
        end if;
        execute 'select * from {{schema}}.outbox where id = $1' into e using (result ->> 'id')::uuid;
        raise sqlstate 'JM013';
    exception when sqlstate 'JM013' then
    end;
    insert into {{schema}}.scheduled values (e.id, $1, e.consumer, e.event_type, e.aggregate_type, e.aggregate_id, e.idempotency_key,
        e.payload, e.content_type, e.headers, e.trace_id, e.max_retries, e.occurred_at) on conflict do nothing;
    if found then
        return result;
    end if;
    execute 'select * from {{schema}}.scheduled where idempotency_key = $1 or id = $2' into known using e.idempotency_key, e.id;
    if known.id is null then
        raise serialization_failure using message = 'outbox: an event with this key left the schedule just now: schedule it again';
    elsif (known.consumer, known.event_type) <> (e.consumer, e.event_type) then
        raise unique_violation using message = format('outbox: the event was not scheduled: its idempotency key or id belongs to an event '
            'for consumer %s, type %s: give each event a key of its own', known.consumer, known.event_type);
    elsif nullif(known.headers ->> 'tenant', '') <> nullif(headers ->> 'tenant', '') then
        raise unique_violation using message = 'outbox: the event was not stored: its idempotency key or id belongs to an event of another tenant: put the tenant into the key';
    elsif (known.aggregate_type, known.aggregate_id) <> (aggregate_type, aggregate_id) then
        raise unique_violation using message = format('outbox: the event of type %s was not stored: its %s belongs to event %s of another aggregate: %s', event_type,
            case when known.idempotency_key = idempotency_key then 'idempotency key "' || idempotency_key || '"' else 'id ' || id end, known.id,
            case when known.idempotency_key = idempotency_key then 'put the aggregate into the key' else 'leave the id out, and the event gets a new one' end);
    end if;
    return jsonb_build_object('id', known.id, 'existed', true, 'differs', (known.content_type, known.payload) <> (e.content_type, e.payload));
end $$;

-- The same for a payload of text, json or jsonb. Postgres takes a parameter without a type as text.
create function {{schema}}.schedule(
    not_before timestamptz, consumer text, event_type text, aggregate_type text, aggregate_id text, payload text,
    idempotency_key text default null, headers jsonb default null, content_type text default null,
    trace_id text default null, traceparent text default null, tracestate text default null,
    max_retries integer default null, occurred_at timestamptz default null, id uuid default null
) returns jsonb language plpgsql as $$
begin
    return {{schema}}.schedule($1, $2, $3, $4, $5, convert_to($6::text, 'UTF8'), $7, $8, $9, $10, $11, $12, $13, $14, $15);
end $$;

create function {{schema}}.schedule(
    not_before timestamptz, consumer text, event_type text, aggregate_type text, aggregate_id text, payload json,
    idempotency_key text default null, headers jsonb default null, content_type text default null,
    trace_id text default null, traceparent text default null, tracestate text default null,
    max_retries integer default null, occurred_at timestamptz default null, id uuid default null
) returns jsonb language plpgsql as $$
begin
    return {{schema}}.schedule($1, $2, $3, $4, $5, convert_to($6::text, 'UTF8'), $7, $8, $9, $10, $11, $12, $13, $14, $15);
end $$;

create function {{schema}}.schedule(
    not_before timestamptz, consumer text, event_type text, aggregate_type text, aggregate_id text, payload jsonb,
    idempotency_key text default null, headers jsonb default null, content_type text default null,
    trace_id text default null, traceparent text default null, tracestate text default null,
    max_retries integer default null, occurred_at timestamptz default null, id uuid default null
) returns jsonb language plpgsql as $$
begin
    return {{schema}}.schedule($1, $2, $3, $4, $5, convert_to($6::text, 'UTF8'), $7, $8, $9, $10, $11, $12, $13, $14, $15);
end $$;
