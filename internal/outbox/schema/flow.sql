-- flow_barrier() tells a participant whether to carry out a request ('forward') or its undo ('compensate') in this transaction.
-- It is false for a duplicate, for an undo whose request had no effect, and for a request that follows its undo. A request after
-- expires is false too, because the rows of its undo may have been purged. It also purges expired keys, so a participant needs no loop.
create function {{schema}}.flow_barrier(key text, op text, expires timestamptz default null) returns boolean language plpgsql as $$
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
    if not inserted then
        insert into {{schema}}.barrier (key, op, by) values ($1, 'answer', $2) on conflict do nothing;
    end if;
    insert into {{schema}}.barrier (key, op, by) values ($1, 'compensate', $2) on conflict do nothing;
    return found and not inserted;
end $$;

-- An awaited event that finds no flow is scheduled again, as flow.kept. The transaction that starts the flow makes it due as it
-- commits, and so does the one that keeps the event if it finds the flow by then. The lock makes one of them see the other.
create function {{schema}}.flow_wake(flow_definition text, flow_id text, starting boolean) returns void language plpgsql as $$
declare
    slot constant integer := hashtext(flow_id) & 255; -- few locks, however many flows a transaction starts
begin
    if current_setting('transaction_isolation') <> 'read committed' or not has_table_privilege('{{schema}}.scheduled', 'update') then
        return; -- the event is due after a minute
    elsif starting then
        perform pg_advisory_xact_lock_shared('{{schema}}.flow'::regclass::oid::int, slot);
    else
        perform pg_advisory_xact_lock('{{schema}}.flow'::regclass::oid::int, slot);
        if not exists (select from {{schema}}.flow where aggregate_id = flow_id and definition = flow_definition) then
            return;
        end if;
    end if;
    update {{schema}}.scheduled set not_before = now() where id = any(array(
        select id from {{schema}}.scheduled where aggregate_id = flow_id and consumer = 'flow-' || flow_definition and event_type = 'flow.kept'
        for update skip locked));
end $$;

create function {{schema}}.flow_started() returns trigger language plpgsql as $$
begin
    perform {{schema}}.flow_wake(new.definition, new.aggregate_id, true);
    return null;
end $$;
create constraint trigger flow_started after insert on {{schema}}.flow deferrable initially deferred for each row
    execute function {{schema}}.flow_started();

-- flow_answer() tells a participant whether it may still answer a request in this transaction. It is false after the request's undo or
-- refusal, and for a refusal after a reply. A refusal also keeps the undo from running.
create function {{schema}}.flow_answer(key text, refuses boolean) returns boolean language plpgsql as $$
begin
    if key is null or key !~ '^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}/[1-9][0-9]{0,8}$' or refuses is null then
        raise invalid_parameter_value using message = 'flow: key must be the value of the header flow-key, not ' || quote_nullable(left(key, 80));
    elsif not refuses then
        insert into {{schema}}.barrier (key, op, by) values ($1, 'answer', 'forward') on conflict do nothing;
        return not exists (select from {{schema}}.barrier b where b.key = $1 and b.op = 'compensate');
    end if;
    insert into {{schema}}.barrier (key, op, by) values ($1, 'forward', 'compensate') on conflict do nothing;
    insert into {{schema}}.barrier (key, op, by) values ($1, 'answer', 'compensate') on conflict do nothing;
    if found then
        insert into {{schema}}.barrier (key, op, by) values ($1, 'compensate', 'compensate') on conflict do nothing;
    end if;
    return found;
end $$;

-- flow_take_kept() schedules the events that are kept for a flow, if it exists. The flow decides which of them count. It also gets
-- those from before it began, so that it can report a near miss, unless they are from the time of an earlier flow with its id.
create function {{schema}}.flow_take_kept(flow_definition text, flow_id text) returns void language plpgsql as $$
declare
    free_since timestamptz;
begin
    if not exists (select from {{schema}}.flow_kept where aggregate_id = flow_id and definition = flow_definition and kind <> 'purged') then
        return;
    end if;
    if not exists (select from {{schema}}.flow where aggregate_id = flow_id and definition = flow_definition) then
        return;
    end if;
    select coalesce(max(committed_by), '-infinity') into free_since
    from (select committed_by from {{schema}}.flow_kept where aggregate_id = flow_id and definition = flow_definition and kind = 'purged' offset 0) k;
    -- The case expression keeps the planner from reading the index of ages.
    with taken as (
        delete from {{schema}}.flow_kept where aggregate_id = flow_id and definition = flow_definition
            and case when kind <> 'purged' then committed_by >= free_since end
        returning *
    )
    insert into {{schema}}.scheduled (id, not_before, consumer, event_type, aggregate_type, aggregate_id, payload, content_type, trace_id, headers)
    select gen_random_uuid(), now(), 'flow-' || definition, kind, aggregate_type, aggregate_id, payload, content_type, trace_id,
        jsonb_strip_nulls(jsonb_build_object('flow-event-type', event_type, 'flow-event-id', event_id, 'flow-event-tenant', tenant,
            'flow-event-time', to_char(committed_by at time zone 'UTC', 'YYYY-MM-DD"T"HH24:MI:SS.US"Z"')))
    from taken order by committed_by;
end $$;

-- The transaction that starts a flow takes its kept events as it commits. Trigger flow_started fires first, and has the lock that orders
-- this with a transaction that keeps an event. Above read committed the snapshot is too old, so an empty flow.kept asks the handler to look.
create function {{schema}}.flow_started_kept() returns trigger language plpgsql as $$
begin
    if new.progress::text not like '%"awaits":%' or not has_table_privilege('{{schema}}.scheduled', 'insert') then
        return null;
    elsif current_setting('transaction_isolation') = 'read committed' and has_table_privilege('{{schema}}.flow_kept', 'select')
        and has_table_privilege('{{schema}}.flow_kept', 'delete') and has_function_privilege('{{schema}}.flow_take_kept(text, text)', 'execute')
    then
        perform {{schema}}.flow_take_kept(new.definition, new.aggregate_id);
    else
        insert into {{schema}}.scheduled (id, not_before, consumer, event_type, aggregate_type, aggregate_id, payload, content_type, trace_id)
        values (gen_random_uuid(), now(), 'flow-' || new.definition, 'flow.kept', 'flow', new.aggregate_id, '{}', 'application/json', new.trace_id);
    end if;
    return null;
end $$;
create constraint trigger flow_started_kept after insert on {{schema}}.flow deferrable initially deferred for each row
    execute function {{schema}}.flow_started_kept();
