-- Both functions run with their caller's rights and search path, because their updates fire the user's own triggers too.

-- A copy that is no longer handled takes its payload back, so the relay never reads the log.
create function {{schema}}.reopen_copy() returns trigger language plpgsql
set enable_seqscan = off set jit = off as $$
begin
    update {{schema}}.outbox o set shares_payload = null, payload = (
        select e.payload from {{schema}}.topic_event e where e.event_type = o.event_type and e.position = o.log_position and e.content_type = o.content_type)
    where o.id = new.id and o.payload is null;
    return null;
end $$;
-- A trigger before the update would cost every update a row lock, whatever its condition.
create trigger reopen_copy after update of status on {{schema}}.outbox for each row
    when (new.payload is null and new.status <> 'dispatched') execute function {{schema}}.reopen_copy();

-- The copies of an event that leaves the log, or changes there, take their payload back. Their ids begin with the first
-- nine bytes of the event's; see topic_copy_id. The short lock timeout makes this yield where the relay would deadlock.
create function {{schema}}.return_payloads() returns trigger language plpgsql
set enable_seqscan = off set enable_bitmapscan = off set jit = off set lock_timeout = '500ms' as $$
declare
    copy record;
begin
    if (select keep_payloads from {{schema}}.meta) is null then
        return null;
    end if;
    for copy in execute format($find$
        select c.id, e.payload, e.content_type
        from (select distinct left(id::text, 21) as prefix from %1$s e where left(id::text, 8) <> '00000000') p, lateral (
            select id, log_position from {{schema}}.outbox
            where id between (prefix || '00-000000000000')::uuid and (prefix || 'ff-ffffffffffff')::uuid and shares_payload offset 0) c
        join %1$s e on e.position = c.log_position
    $find$, case tg_op when 'DELETE' then 'gone' when 'UPDATE' then '(select ($1).*)' else '{{schema}}.topic_event' end) using old
    loop
        update {{schema}}.outbox o set shares_payload = null, payload = coalesce(o.payload, copy.payload)
        where o.id = copy.id and o.content_type = copy.content_type;
    end loop;
    return null;
end $$;
create trigger return_purged_payloads after delete on {{schema}}.topic_event referencing old table as gone
    for each statement execute function {{schema}}.return_payloads();
create trigger return_changed_payload after update of payload on {{schema}}.topic_event
    for each row execute function {{schema}}.return_payloads();
create trigger return_all_payloads before truncate on {{schema}}.topic_event execute function {{schema}}.return_payloads();
