-- Numbers the events of an aggregate in the order of their commits.

-- An operator may have built this index beforehand, without blocking writers. An interrupted build leaves it invalid.
do $$
begin
    if exists (select from pg_index where indexrelid = to_regclass('{{schema}}.topic_event_aggregate_seq') and not indisvalid) then
        drop index {{schema}}.topic_event_aggregate_seq;
    end if;
end $$;
create index if not exists topic_event_aggregate_seq on {{schema}}.topic_event (aggregate_id, seq);
drop index if exists {{schema}}.topic_event_aggregate;

-- An event takes its seq when it is inserted, but transactions commit in another order. So an event takes a new seq at
-- commit if another transaction has given its aggregate a higher one. By then its statements have taken their locks, and it
-- sees the commits that they have waited for. The outbox and the log each have their own sequence.

-- Whether this transaction has inserted a visible row. The time rules out old rows, whose xmin may have wrapped around.
create or replace function {{schema}}.is_own_row(xmin xid, created_at timestamptz) returns boolean language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
    own constant bigint := pg_current_xact_id()::text::bigint;
    later constant bigint := (xmin::text::bigint - own) & 4294967295; -- a subtransaction has a later id
begin
    if created_at <> now() or later >= 2147483648 then
        return false;
    end if;
    return later = 0 or pg_xact_status((own + later)::text::xid8) = 'in progress';
end $$;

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

-- The relay sets jetmesh.keep_seq for its own rows, and an edit for the event that must stay ahead of its followers.
drop trigger if exists keep_commit_order on {{schema}}.outbox;
create constraint trigger keep_commit_order after insert on {{schema}}.outbox deferrable initially deferred for each row
    when (current_setting('jetmesh.keep_seq', true) is distinct from 'on') execute function {{schema}}.keep_commit_order();
drop trigger if exists keep_commit_order on {{schema}}.topic_event;
create constraint trigger keep_commit_order after insert on {{schema}}.topic_event deferrable initially deferred for each row
    when (current_setting('jetmesh.keep_seq', true) is distinct from 'on') execute function {{schema}}.keep_commit_order();

-- The trigger runs with its owner's rights, which must outlast the role that migrates.
do $$
declare
    owner constant regrole := (select relowner from pg_class where oid = '{{schema}}.outbox'::regclass);
begin
    if pg_has_role(owner, 'member') then
        execute 'alter function {{schema}}.keep_commit_order() owner to ' || owner;
        execute 'alter function {{schema}}.is_own_row(xid, timestamptz) owner to ' || owner;
    end if;
end $$;

create or replace function {{schema}}.missing_safeguards() returns text[] language sql stable set search_path = pg_catalog, pg_temp as $$
    select array(
        select p.problem from (values
            ('barrier', 1, ''), ('binding', 1, ''), ('failure', 1, ''), ('flow', 2, 'flow_started flow_started_kept'), ('flow_kept', 1, ''),
            ('inbox', 1, 'second_note'), ('mark', 1, ''), ('meta', 1, 'copy_meta copy_meta_truncate remember_original'),
            ('outbox', 3, 'follow_failure follow_purge follow_truncate keep_commit_order reopen_copy'), ('outbox_attempt', 1, ''), ('read_model', 1, ''),
            ('recurring', 1, 'recurring_respelled recurring_retimed recurring_zoned'), ('saga', 2, ''), ('saga_step', 1, ''),
            ('scheduled', 3, 'debounce_joined debounce_released debounce_written'), ('topic', 1, ''),
            ('topic_event', 2, 'keep_commit_order return_all_payloads return_changed_payload return_purged_payloads'),
            ('topic_scheduled', 3, 'debounce_joined debounce_released debounce_written'), ('topic_subscriber', 1, '')
        ) t (name, unique_indexes, triggers),
        to_regclass('{{schema}}.' || t.name) relation,
        lateral (
            select 'a unique index of table ' || t.name || ' is missing'
            where (select count(*) from pg_index where indrelid = relation and indisunique and indisvalid) < t.unique_indexes
            union all
            select 'trigger ' || wanted || ' of table ' || t.name || case when g.oid is null then ' is missing' else ' is disabled' end
            from unnest(string_to_array(t.triggers, ' ')) wanted left join pg_trigger g on g.tgrelid = relation and g.tgname = wanted::name
            where g.oid is null or g.tgenabled not in ('O', 'A')
        ) p (problem) order by 1)
$$;
