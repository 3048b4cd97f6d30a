-- The log of published events. The relay numbers each row after its commit, then copies it to the outbox for each subscriber.
create table if not exists {{schema}}.topic_event (
    seq             bigint generated always as identity, -- orders the rows that are numbered together
    id              uuid primary key,
    event_type      text not null,
    aggregate_type  text not null,
    aggregate_id    text not null,
    idempotency_key text,
    payload         bytea not null,
    content_type    text not null,
    headers         jsonb not null default '{}' check (jsonb_typeof(headers) = 'object'),
    trace_id        text not null,
    max_retries     integer check (max_retries >= 0),
    occurred_at     timestamptz check (isfinite(occurred_at)), -- null: when it was published
    created_at      timestamptz not null default now(),
    -- The relay sets these three together.
    position        bigint,     -- among all types; no lower position appears later
    ordinal         bigint,     -- 1, 2, 3 and so on within its type, so that lag needs no count
    numbered_at     timestamptz -- never falls as position rises
) with (autovacuum_vacuum_scale_factor = 0.01, autovacuum_vacuum_threshold = 5000, autovacuum_vacuum_cost_delay = 0);
create unique index if not exists topic_event_key on {{schema}}.topic_event (idempotency_key) where idempotency_key is not null;
create index if not exists topic_event_new on {{schema}}.topic_event (seq) where position is null;
create index if not exists topic_event_type on {{schema}}.topic_event (event_type, position) where position is not null;
create index if not exists topic_event_aggregate on {{schema}}.topic_event (aggregate_id);
create index if not exists topic_event_trace on {{schema}}.topic_event (trace_id);

-- Published events that wait for their time. They cannot wait in table scheduled, whose rows every relay moves to the outbox.
create table if not exists {{schema}}.topic_scheduled (
    id              uuid primary key,
    not_before      timestamptz not null
                    constraint not_before_in_1970_to_2199 check (not_before >= 'epoch' and not_before < '2200-01-01 00:00+00'),
    write_order     bigint generated always as identity, -- decides between equal times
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
) with (autovacuum_vacuum_scale_factor = 0.01);
create index if not exists topic_scheduled_time on {{schema}}.topic_scheduled (not_before, write_order);
create unique index if not exists topic_scheduled_key on {{schema}}.topic_scheduled (idempotency_key) where idempotency_key is not null;
create index if not exists topic_scheduled_aggregate on {{schema}}.topic_scheduled (aggregate_id);
create index if not exists topic_scheduled_trace on {{schema}}.topic_scheduled (trace_id);

-- ANALYZE would copy sample values into pg_statistic, where an erasure cannot delete them.
alter table {{schema}}.topic_event alter column payload set statistics 0, alter column headers set statistics 0;
alter table {{schema}}.topic_scheduled alter column payload set statistics 0, alter column headers set statistics 0;

-- One row for each event type that was published here, or that has a retention of its own.
create table if not exists {{schema}}.topic (
    event_type    text primary key,
    published     bigint not null default 0, -- the highest ordinal
    last_position bigint not null default 0,
    last_at       timestamptz,
    purged        bigint not null default 0, -- the highest ordinal that was purged
    purged_until  timestamptz,               -- numbered_at of that event
    retention     interval check (retention >= interval '1 minute'), -- null: the relay's setting
    keep_forever  boolean not null default false
) with (fillfactor = 20);

-- This outbox's copy of the mesh's subscribers, tombstones included, and its place for each.
create table if not exists {{schema}}.topic_subscriber (
    consumer   text not null,
    event_type text not null,
    start_at   timestamptz, -- null: from the oldest event
    removed    boolean not null default false,
    changed_at timestamptz, -- of an operator's latest change
    run        integer not null default 0,
    place      bigint not null default 0, -- events of this type up to this position need no more copy
    primary key (consumer, event_type)
) with (fillfactor = 20);
create index if not exists topic_subscriber_type on {{schema}}.topic_subscriber (event_type);

-- The id of a subscriber's copy. It keeps the event's time prefix and version, and is the same when the copy is made again.
create or replace function {{schema}}.topic_copy_id(id uuid, consumer text, run integer) returns uuid language sql stable parallel safe as $$
    select encode(overlay(uuid_send(id) placing substring(sha256(uuid_send(id) || int4send(run) || convert_to(consumer, 'UTF8')) for 7) from 10), 'hex')::uuid
$$;

-- A role that writes events may publish them, and a role that reads events may read the log. A role that updates events, as a
-- relay or an operator does, may number, erase and configure. A role that deletes events, as a relay does, may purge and copy.
do $$
declare
    g record;
    sequence text;
begin
    for g in
        select distinct privilege_type, case grantee when 0 then 'public' else grantee::regrole::text end as role
        from pg_class, aclexplode(coalesce(relacl, acldefault('r', relowner)))
        where oid = '{{schema}}.outbox'::regclass
    loop
        case g.privilege_type
        when 'SELECT' then
            execute 'grant select on {{schema}}.topic_event, {{schema}}.topic_scheduled, {{schema}}.topic, {{schema}}.topic_subscriber to ' || g.role;
        when 'INSERT' then
            execute 'grant insert on {{schema}}.topic_event to ' || g.role;
            execute 'grant insert, update, delete on {{schema}}.topic_scheduled to ' || g.role;
        when 'UPDATE' then
            execute 'grant update on {{schema}}.topic_event to ' || g.role;
            execute 'grant insert, update on {{schema}}.topic, {{schema}}.topic_subscriber to ' || g.role;
        when 'DELETE' then
            execute 'grant insert, delete on {{schema}}.topic_event to ' || g.role;
            execute 'grant update, delete on {{schema}}.topic_scheduled to ' || g.role;
        else
        end case;
    end loop;
    -- pg_dump reads every sequence.
    foreach sequence in array array[pg_get_serial_sequence('{{schema}}.topic_event', 'seq'), pg_get_serial_sequence('{{schema}}.topic_scheduled', 'write_order')] loop
        for g in
            select distinct case grantee when 0 then 'public' else grantee::regrole::text end as role
            from pg_class, aclexplode(relacl)
            where oid = pg_get_serial_sequence('{{schema}}.outbox', 'seq')::regclass and privilege_type = 'SELECT'
        loop
            execute 'grant select on sequence ' || sequence || ' to ' || g.role;
        end loop;
    end loop;
end $$;
