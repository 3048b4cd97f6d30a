-- Gives written, published and debounced events one order, and lets the relay withhold a topic's history.
-- A database keeps a copy of its unrepaired losses.

alter table {{schema}}.outbox add column if not exists after_published bigint;
alter table {{schema}}.mark add column if not exists losses json;
alter table {{schema}}.topic_subscriber add column if not exists withheld_after bigint, add column if not exists withheld_until timestamptz,
    add column if not exists copied_after bigint, add column if not exists copied_until bigint;
create index if not exists outbox_after_published on {{schema}}.outbox (aggregate_id, after_published) where after_published is not null;
create index if not exists scheduled_debounced on {{schema}}.scheduled (aggregate_id, aggregate_type) where debounce_until is not null;
create index if not exists topic_scheduled_debounced on {{schema}}.topic_scheduled (aggregate_id, aggregate_type) where debounce_until is not null;

-- Whether a later row of the aggregate is another transaction's, or has moved. Only the first of a transaction's rows searches
-- them all, so a large transaction takes linear time.
create or replace function {{schema}}.is_overtaken(is_written boolean, aggregate text, number bigint, copied_for text) returns boolean language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
    moved_from constant bigint := coalesce(
        nullif(current_setting(case when is_written then 'jetmesh.moved_outbox' else 'jetmesh.moved_topic_event' end, true), '')::bigint, 9223372036854775807);
begin
    if is_written then
        return (select true from {{schema}}.outbox where (aggregate_id, seq) >= ($2, moved_from) and aggregate_id <= $2 order by aggregate_id, seq limit 1) is true
            or (select {{schema}}.is_own_row(xmin, created_at) and ($4 is null or after_published is null)
                from {{schema}}.outbox where aggregate_id = any(array[$2]) and seq < $3
                    and ($4 is null or consumer = $4 and not headers ?| array['flow-key', 'jetmesh-recurring'] and event_type <> 'flow.timer'
                        or not {{schema}}.is_own_row(xmin, created_at))
                order by aggregate_id desc, seq desc limit 1) is not true
            and (select true from {{schema}}.outbox where (aggregate_id, seq) > ($2, $3) and aggregate_id <= $2 and not {{schema}}.is_own_row(xmin, created_at)
                order by aggregate_id, seq limit 1) is true;
    end if;
    return (select true from {{schema}}.topic_event where (aggregate_id, seq) >= ($2, moved_from) and aggregate_id <= $2 order by aggregate_id, seq limit 1) is true
        or (select {{schema}}.is_own_row(xmin, created_at) from {{schema}}.topic_event where aggregate_id = any(array[$2]) and seq < $3
            order by aggregate_id desc, seq desc limit 1) is not true
        and (select true from {{schema}}.topic_event where (aggregate_id, seq) > ($2, $3) and aggregate_id <= $2 and not {{schema}}.is_own_row(xmin, created_at)
            order by aggregate_id, seq limit 1) is true;
end $$;

-- Whether a subscriber has yet to get a copy of one of the aggregate's published events below a seq. Copies are made in order,
-- so the latest such event tells. The search ends at the position up to which the subscriber has all its copies, and after 100
-- events it assumes the worst.
create or replace function {{schema}}.awaits_copy(subscriber text, aggregate text, below bigint) returns boolean language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
    return (
        select e.position is null or e.position > s.copied
        from (
            select array_agg(s.event_type) as types, coalesce(min(s.place) filter (
                where s.place < (select last_position from {{schema}}.topic t where t.event_type = s.event_type)), 9223372036854775807) as copied
            from {{schema}}.topic_subscriber s where s.consumer = $1 and not s.removed having count(*) > 0) s,
        lateral (
            select e.position from (
                select e.position, e.event_type, row_number() over (order by e.aggregate_id desc, e.seq desc rows current row) as n from {{schema}}.topic_event e
                where e.aggregate_id = any(array[$2]) and e.seq < $3 order by e.aggregate_id desc, e.seq desc limit 100) e
            where e.position <= s.copied or e.event_type = any(s.types) or e.n = 100 limit 1) e) is true;
end $$;

-- The after_published of a written event that is being committed, or null. Above read committed, a published event may be invisible.
create or replace function {{schema}}.place_in_log(subscriber text, aggregate text) returns bigint language plpgsql set search_path = pg_catalog, pg_temp as $$
begin
    if not exists (select from {{schema}}.topic_subscriber where consumer = $1 and not removed)
        or not exists (select from {{schema}}.meta where $1 = any(ordered_consumers)) then
        return null;
    elsif current_setting('transaction_isolation') not in ('repeatable read', 'serializable') and not {{schema}}.awaits_copy($1, $2, 9223372036854775807) then
        return null;
    end if;
    return nextval('{{schema}}.topic_event_seq_seq');
end $$;

-- Ends the wait of an aggregate's debounced events, as far as an ordered subscriber gets both them and a later event. A null
-- subscriber means that the later one is published. command is its cmin: what this transaction has debounced after it, waits on.
create or replace function {{schema}}.release_debounced(subscriber text, later_type text, of_type text, of_id text, command bigint) returns boolean language plpgsql
    set search_path = pg_catalog, pg_temp set lock_timeout = 0 as $$
declare
    ordered constant text[] := (select ordered_consumers from {{schema}}.meta);
    readers constant text[] := array(
        select c from (select $1 where $1 is not null union all select consumer from {{schema}}.topic_subscriber where $1 is null and event_type = $2 and not removed) r (c)
        where c = any(ordered) or exists (select from {{schema}}.tap where source = c and consumer = any(ordered)));
    keep_seq constant text := coalesce(current_setting('jetmesh.keep_seq', true), '');
    waiting record;
    behind bigint;
    number bigint;
    released boolean := false;
begin
    for waiting in
        select * from (
            select 'outbox' as target, id, consumer, not_before, write_order, xmin as writer, cmin as written_by from {{schema}}.scheduled
            where (aggregate_id, aggregate_type) = ($4, $3) and debounce_until is not null and consumer = any(readers)
            union all
            select 'topic_event', id, null, not_before, write_order, xmin, cmin from {{schema}}.topic_scheduled w
            where (aggregate_id, aggregate_type) = ($4, $3) and debounce_until is not null
                and exists (select from {{schema}}.topic_subscriber s where s.event_type = w.event_type and s.consumer = any(readers) and not s.removed)) w
        where case when written_by::text::bigint > $5 and age(writer) between -1000000 and 0 then not {{schema}}.is_own_row(writer, now()) else true end
        order by not_before, write_order
    loop
        begin
            -- Wait for another commit that releases, and for a relay that moves a due event. Any other lock is that of a writer,
            -- who replaces the event and commits later.
            perform set_config('lock_timeout', '500', true);
            perform pg_advisory_xact_lock('{{schema}}.scheduled'::regclass::oid::int, 1);
            perform set_config('lock_timeout', case when waiting.not_before <= clock_timestamp() then '500' else '1' end, true);
            perform from {{schema}}.scheduled where id = waiting.id for update;
            perform from {{schema}}.topic_scheduled where id = waiting.id for update;
            perform set_config('lock_timeout', '0', true);
            behind := {{schema}}.place_in_log(waiting.consumer, $4);
            perform set_config('jetmesh.keep_seq', 'on', true), set_config('search_path', '"$user", public, pg_temp', true);
            if waiting.target = 'outbox' then
                with due as (delete from {{schema}}.scheduled where id = waiting.id returning *)
                insert into {{schema}}.outbox (id, consumer, event_type, aggregate_type, aggregate_id, idempotency_key, payload, content_type, headers,
                    trace_id, max_retries, occurred_at, after_published, tracked_status)
                select id, consumer, event_type, aggregate_type, aggregate_id, idempotency_key, payload, content_type, headers,
                    trace_id, max_retries, occurred_at, behind, case when behind is not null then 'held' end
                from due returning seq into number;
            else
                with due as (delete from {{schema}}.topic_scheduled where id = waiting.id returning *)
                insert into {{schema}}.topic_event (id, event_type, aggregate_type, aggregate_id, idempotency_key, payload, content_type, headers,
                    trace_id, max_retries, occurred_at)
                select id, event_type, aggregate_type, aggregate_id, idempotency_key, payload, content_type, headers, trace_id, max_retries, occurred_at
                from due returning seq into number;
            end if;
        exception when lock_not_available or serialization_failure or unique_violation then
            number := null;
        end;
        perform pg_catalog.set_config('search_path', 'pg_catalog, pg_temp', true);
        perform set_config('jetmesh.keep_seq', keep_seq, true), {{schema}}.note_move(waiting.target, number);
        released := released or number is not null;
    end loop;
    return released;
end $$;

-- Remembers the first seq that this transaction has given out at commit.
create or replace function {{schema}}.note_move(table_name text, number bigint) returns void language plpgsql set search_path = pg_catalog, pg_temp as $$
begin
    if number is not null and coalesce(current_setting('jetmesh.moved_' || table_name, true), '') = '' then
        perform set_config('jetmesh.moved_' || table_name, number::text, true);
    end if;
end $$;

-- Writers may not update the tables. The planner's settings keep a plan that was made for an empty table from scanning it.
create or replace function {{schema}}.keep_commit_order() returns trigger language plpgsql security definer set search_path = pg_catalog, pg_temp
    set enable_seqscan = off set enable_sort = off set plan_cache_mode = force_generic_plan set jit = off as $$
declare
    is_written constant boolean := tg_table_name = 'outbox';
    sees_commits constant boolean := current_setting('transaction_isolation') not in ('repeatable read', 'serializable');
    subscriber text;
    has_topics boolean;
    has_debounced boolean;
    behind bigint;
    moves boolean := false;
    tuple tid;
    number bigint;
begin
    if tg_relid <> '{{schema}}.outbox'::regclass and tg_relid <> '{{schema}}.topic_event'::regclass then
        return null; -- anyone may attach this function to a table of their own
    elsif new.created_at <> now() then
        return null; -- a restore loads rows of other times, which keep their seqs
    elsif is_written then
        subscriber := new.consumer;
    end if;
    if not new.headers ?| array['flow-key', 'jetmesh-recurring'] and new.event_type <> 'flow.timer' then -- see line.Joins
        select exists (select from {{schema}}.topic_subscriber where consumer = subscriber),
            exists (select from {{schema}}.scheduled where (aggregate_id, aggregate_type) = (new.aggregate_id, new.aggregate_type) and debounce_until is not null)
            or exists (select from {{schema}}.topic_scheduled where (aggregate_id, aggregate_type) = (new.aggregate_id, new.aggregate_type) and debounce_until is not null)
        into has_topics, has_debounced;
        if has_debounced and current_setting('jetmesh.due', true) is distinct from 'on' then
            moves := {{schema}}.release_debounced(subscriber, new.event_type, new.aggregate_type, new.aggregate_id, new.cmin::text::bigint);
        end if;
        if has_topics then -- before the search below, which then sees any copy that this has taken for made
            behind := {{schema}}.place_in_log(subscriber, new.aggregate_id);
        end if;
    end if;
    if not sees_commits then -- a search would also cause serialization failures, but a sequence shows any later write
        moves := new.seq is distinct from pg_sequence_last_value(to_regclass('{{schema}}.' || tg_table_name || '_seq_seq'));
    elsif is_written and not moves then
        perform from {{schema}}.outbox where (aggregate_id, seq) > (new.aggregate_id, new.seq) and aggregate_id <= new.aggregate_id order by aggregate_id, seq limit 1;
        moves := found and {{schema}}.is_overtaken(is_written, new.aggregate_id, new.seq, case when has_topics and behind is null then subscriber end);
    elsif not moves then
        select case when (select true from {{schema}}.outbox where (aggregate_id, after_published) > (new.aggregate_id, new.seq) and aggregate_id <= new.aggregate_id
                and after_published is not null order by aggregate_id, after_published limit 1) then true
            when (select true from {{schema}}.topic_event where (aggregate_id, seq) > (new.aggregate_id, new.seq) and aggregate_id <= new.aggregate_id
                order by aggregate_id, seq limit 1) then {{schema}}.is_overtaken(is_written, new.aggregate_id, new.seq, null) else false end
        into moves;
    end if;
    if not moves and behind is null then
        return null;
    end if;
    -- The updates fire the user's own triggers too, which may rely on the default path. The writer's path would be unsafe.
    perform set_config('search_path', '"$user", public, pg_temp', true);
    tuple := new.ctid;
    if behind is not null then
        update {{schema}}.outbox set after_published = behind, tracked_status = 'held' where ctid = tuple and status = 'pending' returning ctid into tuple;
    end if;
    if moves and is_written then
        update {{schema}}.outbox set seq = default where ctid = tuple returning seq into number;
    elsif moves then
        update {{schema}}.topic_event set seq = default where ctid = tuple returning seq into number;
    end if;
    perform {{schema}}.note_move(tg_table_name::text, number);
    return null;
end $$;

create or replace function {{schema}}.read_mark() returns json language plpgsql security definer set search_path = pg_catalog, pg_temp as $$
declare
    timeline text;
begin
    begin
        timeline := left(pg_walfile_name(pg_current_wal_lsn()), 8);
    exception when others then
        timeline := extract(epoch from pg_postmaster_start_time());
    end;
    return (
        select json_build_object('id', m.id, 'counter', m.counter, 'at', m.raised_at, 'home', m.home, 'here', {{schema}}.home(), 'timeline', timeline,
            'raisedOn', m.server, 'server', extract(epoch from pg_postmaster_start_time())::text, 'lost', m.lost, 'losses', m.losses,
            'sources', (select former_sources || source_id from {{schema}}.meta))
        from (select) one left join (select * from {{schema}}.mark order by counter desc, id limit 1) m on true);
end $$;

create or replace function {{schema}}.keep_losses(mark_id uuid, open_losses json) returns boolean language plpgsql security definer set search_path = pg_catalog, pg_temp as $$
begin
    if not has_any_column_privilege(coalesce(nullif(current_setting('role'), 'none'), session_user::text), '{{schema}}.inbox', 'insert') then
        raise insufficient_privilege using message = 'permission denied for table inbox';
    end if;
    update {{schema}}.mark set losses = open_losses where id = mark_id;
    return found;
end $$;
grant execute on function {{schema}}.keep_losses(uuid, json) to public;
