-- Which databases may take a subscription's events. NATS has the original of each document, and gets it back from here.
create table if not exists {{schema}}.binding (
    subscription text primary key,
    id           uuid not null default gen_random_uuid(), -- names this database in the document, and so does in a dump of it
    document     jsonb                                    -- null until a process has first compared it with NATS
);

-- Roles get the privileges that they have on table mark, so that an upgrade needs no new grant.
do $$
declare
    g record;
begin
    for g in
        select distinct privilege_type, case grantee when 0 then 'public' else grantee::regrole::text end as role
        from pg_class, aclexplode(coalesce(relacl, acldefault('r', relowner)))
        where oid = '{{schema}}.mark'::regclass
    loop
        execute 'grant ' || g.privilege_type || ' on {{schema}}.binding to ' || g.role;
    end loop;
end $$;

-- It returns who the database is, and its copy of a subscription's binding. If a document is given, it stores that first.
-- Only a user who may handle events may call it.
create or replace function {{schema}}.keep_binding(name text, new_document jsonb) returns json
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
