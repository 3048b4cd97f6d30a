-- since repeats a part of progress, to list flows by how long they have waited. Release 0.3 does not keep it up to date.
alter table {{schema}}.flow add column if not exists since timestamptz not null default now(),
    add column if not exists failover_at timestamptz; -- of the last failover in which the flow was open
update {{schema}}.flow set since = (replace(progress::text, '\u0000', '\u0020')::json ->> 'since')::timestamptz
where state in ('running', 'undoing', 'dead');
create index if not exists flow_since on {{schema}}.flow (since, id) where state in ('running', 'undoing', 'dead');
create index if not exists flow_failover on {{schema}}.flow (failover_at) where failover_at is not null;

-- Release 0.3 drops the fields of progress that it does not know, so it must not change a flow that depends on them. Nor must it
-- ignore or drop the events flow.kept and flow.failover. After an error, it postpones them.
alter table {{schema}}.flow_dropped drop constraint if exists event_needs_a_newer_release,
    add constraint event_needs_a_newer_release check (event_type not in ('flow.kept', 'flow.failover')) not valid;
create or replace function {{schema}}.flow_refuse_old_format() returns trigger language plpgsql as $$
begin
    raise object_not_in_prerequisite_state using
        message = format('flow %s needs a newer release of jetmesh than this program has: leave it to an upgraded process', old.id);
end $$;
drop trigger if exists flow_format on {{schema}}.flow;
create trigger flow_format before update on {{schema}}.flow for each row
    when (old.progress::text like '{"format":%' and new.progress::text not like '{"format":%'
        or new.history::text like '%"kind":"foreign","text":"flow.kept"%')
    execute function {{schema}}.flow_refuse_old_format();

-- An awaited event that finds no flow is scheduled again, as flow.kept. The transaction that starts the flow makes it due as it
-- commits, and so does the one that keeps the event if it finds the flow by then. The lock makes one of them see the other.
create or replace function {{schema}}.flow_wake(flow_definition text, flow_id text, starting boolean) returns void language plpgsql as $$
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
create or replace function {{schema}}.flow_started() returns trigger language plpgsql as $$
begin
    perform {{schema}}.flow_wake(new.definition, new.aggregate_id, true);
    return null;
end $$;
drop trigger if exists flow_started on {{schema}}.flow;
create constraint trigger flow_started after insert on {{schema}}.flow deferrable initially deferred for each row
    execute function {{schema}}.flow_started();

-- The row "answer" orders a request's later answer and its undo. It is by "forward" for a reply.
alter table {{schema}}.barrier drop constraint if exists barrier_op_check,
    add constraint barrier_op_check check (op in ('forward', 'compensate', 'answer')) not valid;

-- flow_answer() tells a participant whether it may still answer a request in this transaction. It is false after the request's undo or
-- refusal, and for a refusal after a reply. A refusal also keeps the undo from running.
create or replace function {{schema}}.flow_answer(key text, refuses boolean) returns boolean language plpgsql as $$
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
grant execute on function {{schema}}.flow_answer(text, boolean), {{schema}}.flow_wake(text, text, boolean) to public;

-- As before, but an undo waits for a transaction that is answering its request.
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
    if not inserted then
        insert into {{schema}}.barrier (key, op, by) values ($1, 'answer', $2) on conflict do nothing;
    end if;
    insert into {{schema}}.barrier (key, op, by) values ($1, 'compensate', $2) on conflict do nothing;
    return found and not inserted;
end $$;
