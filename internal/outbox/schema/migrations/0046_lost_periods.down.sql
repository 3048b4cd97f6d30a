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
    update {{schema}}.mark set id = new_id, counter = greatest(counter, known) + 1, raised_at = mesh_time, home = {{schema}}.home()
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

drop function if exists {{schema}}.read_notes(text, text, json), {{schema}}.check_inbox();
alter table {{schema}}.mark drop column if exists server, drop column if exists lost;
alter table {{schema}}.inbox drop column if exists digest;
