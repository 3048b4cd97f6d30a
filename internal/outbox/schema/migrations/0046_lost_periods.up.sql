-- A note tells a repeat from another use of its key. The mark tells a restored database from one that has a clone.
alter table {{schema}}.inbox add column if not exists digest bigint;
alter table {{schema}}.mark add column if not exists server text, add column if not exists lost bigint;

-- It looks up a list of notes, each an object with a type and a key. The result has null for a note that does not exist.
-- Only a user who may handle events may call it.
create or replace function {{schema}}.read_notes(subscription text, consumer text, wanted json) returns json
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

-- pg_restore makes the indexes after it has loaded the rows. Until then, handlers would work on empty tables.
create or replace function {{schema}}.check_inbox() returns boolean language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
    if not exists (select from pg_index where indrelid = '{{schema}}.inbox'::regclass and indisunique) then
        raise object_not_in_prerequisite_state using
            message = 'table {{schema}}.inbox lacks its primary key: wait until the restore has ended, or repeat it if it has failed';
    end if;
    return true;
end $$;

grant execute on function {{schema}}.read_notes(text, text, json), {{schema}}.check_inbox() to public;

do $$
declare
    read_body constant text := $body$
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
end $body$;

    raise_body constant text := $body$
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
end $body$;

    f record;
begin
    for f in
        select p.proname, p.proowner::regrole as creator, pg_get_functiondef(p.oid) as definition, whole.body
        from (values ('{{schema}}.read_mark()', read_body), ('{{schema}}.raise_mark(uuid, uuid, bigint, bigint, timestamptz)', raise_body)) whole (signature, body)
            join pg_proc p on p.oid = to_regprocedure(whole.signature)
    loop
        if not pg_has_role(f.creator, 'usage') then
            raise insufficient_privilege using message = format(
                'role %s owns %s() in schema {{schema}}: migrate as that role, or give the function to %I', f.creator, f.proname, current_user);
        end if;
        -- The function's present header has an operator's settings, which a plain "create or replace" would reset.
        execute format('%s as %L', split_part(f.definition, E'\nAS $', 1), f.body);
    end loop;
end $$;
