-- A handler calls this before its effect. It returns null while the read model is being emptied, and otherwise keeps that from
-- beginning until the handler's transaction ends.
create function {{schema}}.read_model_run(name text) returns integer language plpgsql as $$
declare
    current_run integer;
begin
    if not pg_try_advisory_xact_lock_shared('{{schema}}.read_model'::regclass::oid::int, hashtext(name)) then
        return null;
    elsif current_setting('transaction_isolation') = 'read committed' then
        select run into current_run from {{schema}}.read_model where consumer = name;
    else -- the snapshot may be older than the emptying, and then this fails
        select run into current_run from {{schema}}.read_model where consumer = name for share;
    end if;
    return coalesce(current_run, 0);
end $$;

-- If its key is taken, a handler inserts the note again under key#digest. This drops that note, unless the key's note is
-- of another aggregate. It is a trigger because a handler's user may not read the inbox.
--
-- A handler that runs again after a restore may give its aggregate another id. So one outbox, cause and tenant make a
-- repeat. A digest has the cause in bits 26 to 51, and the outbox above them. The lower half of aggregate is the tenant.
create function {{schema}}.second_note() returns trigger language plpgsql security definer set search_path = pg_catalog, pg_temp as $$
begin
    perform from {{schema}}.inbox i
    where (i.subscription, i.consumer, i.event_type, i.key) = (new.subscription, new.consumer, new.event_type, regexp_replace(new.key, '#[^#]*$', ''))
        and i.aggregate not in (new.aggregate, new.aggregate >> 32 << 32) and i.aggregate >> 32 << 32 <> new.aggregate
        and (i.digest >> 26 = new.digest >> 26 and (i.digest >> 26) & 67108863 <> 0
            and i.aggregate & 4294967295 = new.aggregate & 4294967295) is not true;
    if not found then
        return null;
    end if;
    return new;
end $$;
create trigger second_note before insert on {{schema}}.inbox for each row
    when (new.key like '_%#%') execute function {{schema}}.second_note();

-- Handlers may read neither the mark nor table meta, so these two functions run with their owner's rights.
-- The timeline tells one history of a server from another. Where the WAL functions are refused, the server's start does.
create function {{schema}}.read_mark() returns json language plpgsql security definer set search_path = pg_catalog, pg_temp as $$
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

-- It returns the new counter, which is above known. It returns null if the mark has gone back or got another id since the
-- caller read it. old_id is null if there was no mark. Only a user who may handle events may call it.
create function {{schema}}.raise_mark(old_id uuid, new_id uuid, seen bigint, known bigint, mesh_time timestamptz) returns bigint
language plpgsql security definer set search_path = pg_catalog, pg_temp as $$
declare
    raised bigint;
begin
    if not has_any_column_privilege(coalesce(nullif(current_setting('role'), 'none'), session_user::text), '{{schema}}.inbox', 'insert') then
        raise insufficient_privilege using message = 'permission denied for table inbox';
    end if;
    if current_setting('synchronous_commit') = 'off' then
        perform set_config('synchronous_commit', 'local', true);
    end if;
    if old_id is null then
        insert into {{schema}}.mark (id, home) select new_id, '' where not exists (select from {{schema}}.mark);
    end if;
    update {{schema}}.mark set id = new_id, counter = greatest(counter, known) + 1, raised_at = mesh_time, home = {{schema}}.home(),
        server = extract(epoch from pg_postmaster_start_time())::text,
        lost = case when new_id <> id then null when known > seen then greatest(lost, known) else lost end
    where id = coalesce(old_id, new_id) and counter >= seen returning counter into raised;
    return raised;
end $$;

-- Only a user who may handle events may call it.
create function {{schema}}.keep_losses(mark_id uuid, open_losses json) returns boolean language plpgsql security definer set search_path = pg_catalog, pg_temp as $$
begin
    if not has_any_column_privilege(coalesce(nullif(current_setting('role'), 'none'), session_user::text), '{{schema}}.inbox', 'insert') then
        raise insufficient_privilege using message = 'permission denied for table inbox';
    end if;
    update {{schema}}.mark set losses = open_losses where id = mark_id;
    return found;
end $$;

-- It looks up a list of notes, each an object with a type and a key. The result has null for a note that does not exist.
-- Only a user who may handle events may call it.
create function {{schema}}.read_notes(subscription text, consumer text, wanted json) returns json
language plpgsql security definer set search_path = pg_catalog, pg_temp as $$
begin
    if not has_any_column_privilege(coalesce(nullif(current_setting('role'), 'none'), session_user::text), '{{schema}}.inbox', 'insert') then
        raise insufficient_privilege using message = 'permission denied for table inbox';
    end if;
    return (
        select coalesce(json_agg((
            select json_build_object('eventId', i.event_id, 'age', extract(epoch from now() - i.handled_at), 'digest', i.digest) from {{schema}}.inbox i
            where (i.subscription, i.consumer, i.event_type, i.key) = (read_notes.subscription, read_notes.consumer, w.note ->> 'type', w.note ->> 'key')
        ) order by w.place), '[]')
        from json_array_elements(wanted) with ordinality w (note, place));
end $$;

-- A safeguard is a trigger or a unique index that handlers and relays rely on. pg_restore makes them last, after it has
-- loaded the rows. This names those that are missing or disabled. Indexes are counted, because a reindex may rename them.
create function {{schema}}.missing_safeguards() returns text[] language sql stable set search_path = pg_catalog, pg_temp as $$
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

-- It is declared immutable, so that Postgres runs it when it plans check_inbox, and not for each note. A failure leaves no
-- plan. The argument ends the plan with any change to the inbox's indexes or triggers.
create function {{schema}}.require_safeguards(inbox regclass) returns boolean language plpgsql immutable set search_path = pg_catalog, pg_temp as $$
declare
    missing constant text[] := {{schema}}.missing_safeguards();
begin
    if missing <> '{}' then
        raise object_not_in_prerequisite_state using
            message = format('in schema {{schema}}, %s: wait until the restore has ended, or else run `jetmesh doctor`', missing[1]);
    end if;
    return true;
end $$;

-- It fails while a safeguard is missing. Handlers would then work on empty tables, and run repeats again.
create function {{schema}}.check_inbox() returns boolean language plpgsql stable as $$
begin
    return {{schema}}.require_safeguards('{{schema}}.inbox'::pg_catalog.regclass);
end $$;

grant execute on function {{schema}}.missing_safeguards(), {{schema}}.require_safeguards(regclass) to public;

grant execute on function {{schema}}.check_inbox(), {{schema}}.read_notes(text, text, json),
    {{schema}}.read_mark(), {{schema}}.raise_mark(uuid, uuid, bigint, bigint, timestamptz) to public;

-- A fence is a row of the inbox which says that OnExhausted has committed for an action. Its column aggregate has the event's
-- generation. This turns the note that the caller's transaction has inserted into a fence, and reports whether it found that note.
create function {{schema}}.note_to_fence(subscription text, consumer text, event_type text, keys text[], event_id text, fence text, generation bigint)
returns boolean language plpgsql security definer set search_path = pg_catalog, pg_temp as $$
begin
    if not has_any_column_privilege(coalesce(nullif(current_setting('role'), 'none'), session_user::text), '{{schema}}.inbox', 'insert') then
        raise insufficient_privilege using message = 'permission denied for table inbox';
    end if;
    update {{schema}}.inbox i set key = fence, aggregate = generation, handled_at = clock_timestamp()
    where (i.subscription, i.consumer, i.event_type) = (note_to_fence.subscription, note_to_fence.consumer, note_to_fence.event_type)
        and i.key = any(keys) and i.event_id = lower(note_to_fence.event_id) and i.handled_at = now();
    return found;
end $$;

-- It looks up a list of fences, removes those that are older than their event's replay, and returns the places of the others,
-- from 0. The caller has inserted the events' notes, so no fence can appear meanwhile. Generations compare only within one event,
-- and a restore may lower them. So the times decide wherever the generations do not.
create function {{schema}}.pass_fences(subscription text, consumer text, wanted json) returns integer[]
language plpgsql security definer set search_path = pg_catalog, pg_temp as $$
declare
    standing integer[] := '{}';
    w record;
    probe tid;
    fence record;
begin
    if not has_any_column_privilege(coalesce(nullif(current_setting('role'), 'none'), session_user::text), '{{schema}}.inbox', 'insert') then
        raise insufficient_privilege using message = 'permission denied for table inbox';
    end if;
    for w in
        select place - 1 as place, f ->> 'type' as type, f ->> 'key' as key, lower(f ->> 'id') as id, (f ->> 'replayedIn')::bigint as replayed_in,
            clock_timestamp() - (f ->> 'replayAge')::float8 * interval '1 s' as replayed_at
        from json_array_elements(wanted) with ordinality list (f, place) where starts_with(f ->> 'key', '#fence:')
    loop
        if current_setting('transaction_isolation') <> 'read committed' then
            -- The snapshot may be older than the fence, and then this insert fails.
            insert into {{schema}}.inbox (subscription, consumer, event_type, key, event_id)
            values (pass_fences.subscription, pass_fences.consumer, w.type, w.key, w.id) on conflict do nothing returning ctid into probe;
            if found then
                delete from {{schema}}.inbox i where i.ctid = probe;
                continue;
            end if;
        end if;
        select i.event_id, i.aggregate as generation, i.handled_at into fence from {{schema}}.inbox i
        where (i.subscription, i.consumer, i.event_type, i.key) = (pass_fences.subscription, pass_fences.consumer, w.type, w.key);
        continue when not found;
        if (case when fence.event_id = w.id and fence.generation <= w.replayed_in then fence.generation < w.replayed_in else fence.handled_at < w.replayed_at end) then
            delete from {{schema}}.inbox i
            where (i.subscription, i.consumer, i.event_type, i.key) = (pass_fences.subscription, pass_fences.consumer, w.type, w.key);
        else
            standing := standing || w.place::integer;
        end if;
    end loop;
    return standing;
end $$;

grant execute on function {{schema}}.note_to_fence(text, text, text, text[], text, text, bigint), {{schema}}.pass_fences(text, text, json) to public;

-- It returns who the database is, and its copy of a subscription's binding. If a document is given, it stores that first.
-- Only a user who may handle events may call it.
create function {{schema}}.keep_binding(name text, new_document jsonb) returns json
language plpgsql security definer set search_path = pg_catalog, pg_temp as $$
declare
    schema_name constant text := btrim('{{schema}}', '"');
begin
    if not has_any_column_privilege(coalesce(nullif(current_setting('role'), 'none'), session_user::text), '{{schema}}.inbox', 'insert') then
        raise insufficient_privilege using message = 'permission denied for table inbox';
    end if;
    perform {{schema}}.check_inbox();
    if new_document is not null or not exists (select from {{schema}}.binding where subscription = name) then
        if current_setting('synchronous_commit') = 'off' then
            perform set_config('synchronous_commit', 'local', true);
        end if;
        insert into {{schema}}.binding as b (subscription, document) values (name, new_document)
        on conflict (subscription) do update set document = coalesce(new_document, b.document);
    end if;
    return (
        select json_build_object('id', b.id, 'stored', b.document, 'home', schema_name || '@' || {{schema}}.home(), 'name', current_database() || '.' || schema_name,
            'source', (select source_id from {{schema}}.meta where home = {{schema}}.home()),
            'sources', (select original_sources || former_sources || source_id from {{schema}}.meta),
            'mark', (select id from {{schema}}.mark order by counter desc, id limit 1),
            'hasNotes', b.document is null and exists (select from {{schema}}.inbox i where i.subscription = name))
        from {{schema}}.binding b where b.subscription = name);
end $$;

grant execute on function {{schema}}.keep_binding(text, jsonb) to public;
