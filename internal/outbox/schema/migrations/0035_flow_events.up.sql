-- Awaited events that found no flow, because their flow may start later. The relay purges them after a day.
create table if not exists {{schema}}.flow_kept (
    event_id       uuid not null,
    committed_by   timestamptz not null,
    aggregate_id   text not null,
    definition     text not null,
    -- The type under which a flow gets the row: 'flow.kept', or 'flow.skipped' for an event that an operator has skipped.
    -- A row of the kind 'purged' is no event. It tells a new flow until when an earlier one had its id.
    kind           text not null,
    event_type     text not null default '',
    aggregate_type text not null default '',
    trace_id       text not null default '',
    tenant         text,
    content_type   text not null default '',
    payload        bytea not null default '',
    primary key (aggregate_id, definition, kind, event_id)
) with (autovacuum_vacuum_scale_factor = 0.05);
create index if not exists flow_kept_age on {{schema}}.flow_kept (committed_by);
-- ANALYZE would copy sample values into pg_statistic, where an erasure cannot delete them.
alter table {{schema}}.flow_kept alter column payload set statistics 0, alter column tenant set statistics 0;

-- flow_take_kept() schedules the events that are kept for a flow, if it exists. The flow decides which of them count. It also gets
-- those from before it began, so that it can report a near miss, unless they are from the time of an earlier flow with its id.
create or replace function {{schema}}.flow_take_kept(flow_definition text, flow_id text) returns void language plpgsql as $$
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
grant execute on function {{schema}}.flow_take_kept(text, text) to public;

-- The transaction that starts a flow takes its kept events as it commits. Trigger flow_started fires first, and has the lock that orders
-- this with a transaction that keeps an event. Above read committed the snapshot is too old, so an empty flow.kept asks the handler to look.
create or replace function {{schema}}.flow_started_kept() returns trigger language plpgsql as $$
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
drop trigger if exists flow_started_kept on {{schema}}.flow;
create constraint trigger flow_started_kept after insert on {{schema}}.flow deferrable initially deferred for each row
    execute function {{schema}}.flow_started_kept();

-- Release 0.4 drops the field "revision" with the others that it does not know, so it must not change a flow that has it. Nor must it
-- ignore the event flow.skipped. After an error, it postpones them.
drop trigger if exists flow_revision on {{schema}}.flow;
create trigger flow_revision before update on {{schema}}.flow for each row
    when (old.progress::text like '{"format":1,"revision":%' and new.progress::text not like '{"format":1,"revision":%'
        or new.history::text like '%"kind":"foreign","text":"flow.skipped"%')
    execute function {{schema}}.flow_refuse_old_format();

-- A role that runs flows may keep events, a role that reads flows may read them, and a role that acts on flows may erase them.
do $$
declare
    g record;
begin
    for g in
        select distinct privilege_type, case grantee when 0 then 'public' else grantee::regrole::text end as role
        from pg_class, aclexplode(coalesce(relacl, acldefault('r', relowner)))
        where oid = '{{schema}}.flow'::regclass and privilege_type in ('SELECT', 'INSERT', 'UPDATE')
    loop
        execute 'grant ' || case g.privilege_type when 'SELECT' then 'select' when 'INSERT' then 'insert, update, delete' else 'delete' end
            || ' on {{schema}}.flow_kept to ' || g.role;
    end loop;
end $$;
