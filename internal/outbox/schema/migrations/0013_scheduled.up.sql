-- Events that wait for their time. They cannot wait in the outbox, where every relay publishes a pending row at once.
create table if not exists {{schema}}.scheduled (
    id              uuid primary key,
    not_before      timestamptz not null
                    constraint not_before_in_1970_to_2199 check (not_before >= 'epoch' and not_before < '2200-01-01 00:00+00'),
    consumer        text not null,
    event_type      text not null,
    aggregate_type  text not null,
    aggregate_id    text not null,
    idempotency_key text,
    payload         bytea not null,
    content_type    text not null,
    headers         jsonb not null default '{}' check (jsonb_typeof(headers) = 'object'),
    trace_id        text not null,
    max_retries     integer check (max_retries >= 0),
    occurred_at     timestamptz check (isfinite(occurred_at)),
    created_at      timestamptz not null default now()
) with (autovacuum_vacuum_scale_factor = 0.01); -- the relay reads the index from the end where rows are deleted
create index if not exists scheduled_time on {{schema}}.scheduled (not_before, id);
create unique index if not exists scheduled_key on {{schema}}.scheduled (idempotency_key) where idempotency_key is not null;
create index if not exists scheduled_aggregate on {{schema}}.scheduled (aggregate_id);

-- A role that writes events may schedule, move and cancel them. A role that reads events may list them.
-- A role that deletes events, as a relay does, may move and cancel them.
do $$
declare
    g record;
begin
    for g in
        select distinct privilege_type, case grantee when 0 then 'public' else grantee::regrole::text end as role
        from pg_class, aclexplode(coalesce(relacl, acldefault('r', relowner)))
        where oid = '{{schema}}.outbox'::regclass and privilege_type in ('SELECT', 'INSERT', 'DELETE')
    loop
        execute 'grant ' || case g.privilege_type when 'INSERT' then 'insert, update, delete' when 'DELETE' then 'update, delete' else 'select' end
            || ' on {{schema}}.scheduled to ' || g.role;
    end loop;
end $$;

-- schedule() is write() with a time in front, for each type of payload that write() takes.
do $$
declare
    payload_type text;
begin
    foreach payload_type in array array['bytea', 'text', 'json', 'jsonb'] loop
        execute replace($create$
create or replace function {{schema}}.schedule(
    not_before timestamptz, consumer text, event_type text, aggregate_type text, aggregate_id text, payload PAYLOAD_TYPE,
    idempotency_key text default null, headers jsonb default null, content_type text default null,
    trace_id text default null, traceparent text default null, tracestate text default null,
    max_retries integer default null, occurred_at timestamptz default null, id uuid default null
) returns jsonb language plpgsql as $body$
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
    end if;
    return jsonb_build_object('id', known.id, 'existed', true, 'differs',
        (known.aggregate_type, known.aggregate_id, known.content_type, known.payload) <> (e.aggregate_type, e.aggregate_id, e.content_type, e.payload));
end $body$
        $create$, 'PAYLOAD_TYPE', payload_type);
    end loop;
end $$;
