-- Writers may not update the tables. The planner's settings keep a plan that was made for an empty table from scanning it.
create or replace function {{schema}}.keep_commit_order() returns trigger language plpgsql security definer set search_path = pg_catalog, pg_temp
    set enable_seqscan = off set enable_sort = off set plan_cache_mode = force_generic_plan set jit = off as $$
declare
    next_xmin xid;
    next_created timestamptz;
    unmoved boolean;
    moving tid[];
    moved tid;
begin
    if tg_relid <> '{{schema}}.outbox'::regclass and tg_relid <> '{{schema}}.topic_event'::regclass then
        return null; -- anyone may attach this function to a table of their own
    elsif new.created_at <> now() then
        return null; -- a restore loads rows of other times, which keep their seqs
    elsif current_setting('transaction_isolation') in ('repeatable read', 'serializable') then
        -- Later commits are invisible here, and a search would cause serialization failures. But a sequence shows any later write.
        if new.seq = pg_sequence_last_value(to_regclass('{{schema}}.' || tg_table_name || '_seq_seq')) then
            return null;
        end if;
        moving := array[new.ctid];
    else
        if current_setting('jetmesh.moved', true) = 'on' then
            execute format('select exists (select from %s where ctid = $1)', tg_relid::regclass) into unmoved using new.ctid;
            if not unmoved then
                return null;
            end if;
        end if;
        -- Only the aggregate's next row counts, so a large transaction takes linear time.
        if tg_table_name = 'outbox' then
            select xmin, created_at into next_xmin, next_created from {{schema}}.outbox
            where (aggregate_id, seq) > (new.aggregate_id, new.seq) and aggregate_id <= new.aggregate_id order by aggregate_id, seq limit 1;
        else
            select xmin, created_at into next_xmin, next_created from {{schema}}.topic_event
            where (aggregate_id, seq) > (new.aggregate_id, new.seq) and aggregate_id <= new.aggregate_id order by aggregate_id, seq limit 1;
        end if;
        if not found or {{schema}}.is_own_row(next_xmin, next_created) then
            return null;
        end if;
        perform set_config('jetmesh.moved', 'on', true);
        -- The transaction's other events of the aggregate move too, and so stay in their order.
        execute format('select array(
            select ctid from %1$s where aggregate_id <= $1 and {{schema}}.is_own_row(xmin, created_at) and (aggregate_id, seq) > ($1, coalesce((
                select seq from %1$s where aggregate_id >= $1 and (aggregate_id, seq) < ($1, $2) and not {{schema}}.is_own_row(xmin, created_at)
                order by aggregate_id desc, seq desc limit 1), 0))
            order by aggregate_id, seq)', tg_relid::regclass)
        into moving using new.aggregate_id, new.seq;
    end if;
    -- The updates fire the user's own triggers too, which may rely on the default path. The writer's path would be unsafe.
    perform set_config('search_path', '"$user", public, pg_temp', true);
    foreach moved in array moving loop
        if tg_table_name = 'outbox' then
            update {{schema}}.outbox set seq = default where ctid = moved;
        else
            update {{schema}}.topic_event set seq = default where ctid = moved;
        end if;
    end loop;
    return null;
end $$;

drop function if exists {{schema}}.is_overtaken(boolean, text, bigint, text), {{schema}}.awaits_copy(text, text, bigint), {{schema}}.place_in_log(text, text),
    {{schema}}.release_debounced(text, text, text, text, bigint), {{schema}}.note_move(text, bigint);

drop index if exists {{schema}}.outbox_after_published, {{schema}}.scheduled_debounced, {{schema}}.topic_scheduled_debounced;
alter table {{schema}}.outbox drop column if exists after_published;
alter table {{schema}}.topic_subscriber drop column if exists withheld_after, drop column if exists withheld_until,
    drop column if exists copied_after, drop column if exists copied_until;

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
            'raisedOn', m.server, 'server', extract(epoch from pg_postmaster_start_time())::text, 'lost', m.lost,
            'sources', (select former_sources || source_id from {{schema}}.meta))
        from (select) one left join (select * from {{schema}}.mark order by counter desc, id limit 1) m on true);
end $$;
drop function if exists {{schema}}.keep_losses(uuid, json);
alter table {{schema}}.mark drop column if exists losses;
