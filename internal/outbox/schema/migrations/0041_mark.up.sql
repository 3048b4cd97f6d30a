-- One row. Handlers raise its counter after their work, and copy it to NATS. So a lower counter here proves a restore.
create table if not exists {{schema}}.mark (
    id        uuid primary key, -- names the copy in NATS
    counter   bigint not null default 0,
    raised_at timestamptz,      -- by the mesh's clock; the database has the effects from before this time
    home      text not null     -- home() at that time
) with (fillfactor = 20);

-- A backup from before this migration gets the same id when it is migrated, and its newest note dates it.
insert into {{schema}}.mark (id, raised_at, home)
select source_id, (select max(handled_at) from {{schema}}.inbox), home from {{schema}}.meta where not exists (select from {{schema}}.mark);

-- Handlers may read neither the mark nor table meta, so these two functions run with their owner's rights.
-- The timeline tells one history of a server from another. Where the WAL functions are refused, the server's start does.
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
            'sources', (select former_sources || source_id from {{schema}}.meta))
        from (select) one left join (select * from {{schema}}.mark order by counter desc, id limit 1) m on true);
end $$;

-- It returns the new counter, which is above known. It returns null if the mark has gone back or got another id since the
-- caller read it. old_id is null if there was no mark. Only a user who may handle events may call it.
create or replace function {{schema}}.raise_mark(old_id uuid, new_id uuid, seen bigint, known bigint, mesh_time timestamptz) returns bigint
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
    update {{schema}}.mark set id = new_id, counter = greatest(counter, known) + 1, raised_at = mesh_time, home = {{schema}}.home()
    where id = coalesce(old_id, new_id) and counter >= seen returning counter into raised;
    return raised;
end $$;

grant execute on function {{schema}}.read_mark(), {{schema}}.raise_mark(uuid, uuid, bigint, bigint, timestamptz) to public;
