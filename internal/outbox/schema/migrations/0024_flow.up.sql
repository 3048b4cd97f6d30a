-- Flows: sagas whose steps are messages. See package saga/flow.
create table if not exists {{schema}}.flow (
    id           uuid primary key, -- version 7: sorts by time, and begins the keys of the steps
    definition   text not null,
    aggregate_id text not null,
    trace_id     text not null,
    -- These five repeat parts of progress, for queries.
    state        text not null check (state in ('running', 'undoing', 'done', 'undone', 'dead', 'resolved')),
    step         text not null,
    problem      text,        -- why the flow is stalled or dead
    due_at       timestamptz, -- of the deadline, the next attempt or the purge; null for a dead flow
    died_at      timestamptz, -- null unless it is dead
    timer_id     uuid,        -- the event that is scheduled for due_at
    data         json not null,
    progress     json not null, -- may hold \u0000, on which the operators of json fail
    history      json not null
);
create unique index if not exists flow_aggregate on {{schema}}.flow (aggregate_id, definition);
create index if not exists flow_state on {{schema}}.flow (definition, state, id);
create index if not exists flow_trace on {{schema}}.flow (trace_id);
create index if not exists flow_due on {{schema}}.flow (due_at) where state in ('running', 'undoing');
create index if not exists flow_died on {{schema}}.flow (died_at, id) where state = 'dead';
create index if not exists flow_problem on {{schema}}.flow (id) where problem is not null;

-- Counts the replies and awaited events that found no flow. A count has several slots, so that handlers seldom wait for each other.
create table if not exists {{schema}}.flow_dropped (
    definition text not null,
    event_type text not null,
    slot       integer not null,
    events     bigint not null,
    last_at    timestamptz not null,
    primary key (definition, event_type, slot)
) with (fillfactor = 20);

-- After this time a flow ignores the key's request, and distrusts the reply to its undo. So the key's rows are no longer needed.
alter table {{schema}}.barrier add column if not exists expires_at timestamptz;
create index if not exists barrier_expires_at on {{schema}}.barrier (expires_at) where expires_at is not null;

-- flow_barrier() tells a participant whether to carry out a request ('forward') or its undo ('compensate') in this transaction.
-- It is false for a duplicate, for an undo whose request had no effect, and for a request that follows its undo. A request after
-- expires is false too, because the rows of its undo may have been purged. It also purges expired keys, so a participant needs no loop.
create or replace function {{schema}}.flow_barrier(key text, op text, expires timestamptz default null) returns boolean language plpgsql as $$
declare
    inserted boolean;
begin
    -- Purging casts the key's first part to uuid, so one malformed key would stop it.
    if key is null or key !~ '^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}/[1-9][0-9]{0,8}$' then
        raise invalid_parameter_value using message = 'flow: key must be the value of the header flow-key, not ' || quote_nullable(left(key, 80));
    elsif op is null or op not in ('forward', 'compensate') then
        raise invalid_parameter_value using message = 'flow: op must be forward or compensate, not ' || quote_nullable(left(op, 80));
    elsif op = 'forward' and expires < clock_timestamp() then
        return false;
    end if;
    -- The purge of sagas goes by created_at alone, with a retention of its own. Dating the row at its expiry keeps it from that purge.
    insert into {{schema}}.barrier (key, op, by, created_at, expires_at) values ($1, 'forward', $2, greatest(now(), $3), $3) on conflict do nothing;
    inserted := found;
    -- One new key in 256 purges up to 1,000 old ones, a day late in case the clocks differ. Above read committed, the delete could
    -- fail the caller's transaction.
    if inserted and substr(key, 35, 2) = '00' and current_setting('transaction_isolation') = 'read committed'
        and has_table_privilege('{{schema}}.barrier', 'delete') and pg_try_advisory_xact_lock(hashtextextended('{{schema}}.barrier', 0))
    then
        execute 'delete from {{schema}}.barrier where key = any(array(
            select key from {{schema}}.barrier where expires_at < now() - interval ''1 day'' order by expires_at limit 1000))';
    end if;
    if op = 'forward' then
        return inserted;
    end if;
    insert into {{schema}}.barrier (key, op, by) values ($1, 'compensate', $2) on conflict do nothing;
    return found and not inserted;
end $$;

-- A role that writes events may run flows, a role that reads events may list them, and a role that updates events may act on them.
do $$
declare
    g record;
begin
    for g in
        select distinct privilege_type, case grantee when 0 then 'public' else grantee::regrole::text end as role
        from pg_class, aclexplode(coalesce(relacl, acldefault('r', relowner)))
        where oid = '{{schema}}.outbox'::regclass and privilege_type in ('SELECT', 'INSERT', 'UPDATE')
    loop
        execute 'grant ' || case g.privilege_type when 'INSERT' then 'insert, update, delete' else g.privilege_type end
            || ' on {{schema}}.flow, {{schema}}.flow_dropped to ' || g.role;
    end loop;
end $$;
