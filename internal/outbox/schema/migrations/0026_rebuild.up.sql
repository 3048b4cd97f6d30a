-- A subscriber's copy remembers the position and the numbered_at of its published event.
alter table {{schema}}.outbox add column if not exists log_position bigint, add column if not exists logged_at timestamptz;

-- What the mesh knows of a subscriber's rebuilds, edits and declared retentions. All rows of a consumer have the same value.
alter table {{schema}}.topic_subscriber add column if not exists marks jsonb;

-- The read models in this database that a rebuild can empty.
create table if not exists {{schema}}.read_model (
    consumer     text primary key,
    run          integer not null, -- it was emptied for this run, so copies of earlier runs have no effect
    last_run     integer not null, -- the highest run that its processes have seen
    request      text,             -- the id of the request that began the run
    registration jsonb             -- the subscriber from then on, in case NATS loses it
);

-- A handler calls this before its effect. It returns null while the read model is being emptied, and otherwise keeps that from
-- beginning until the handler's transaction ends.
create or replace function {{schema}}.read_model_run(name text) returns integer language plpgsql as $$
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
grant execute on function {{schema}}.read_model_run(text) to public;

-- A role that handles events may rebuild its read models, and one that reads the outbox, as pg_dump does, may read their runs.
do $$
declare
    g record;
begin
    for g in
        select distinct privilege_type, case grantee when 0 then 'public' else grantee::regrole::text end as role
        from pg_class, aclexplode(coalesce(relacl, acldefault('r', relowner)))
        where (oid, privilege_type) in (('{{schema}}.inbox'::regclass, 'INSERT'), ('{{schema}}.outbox'::regclass, 'SELECT'))
    loop
        execute format('grant %s on {{schema}}.read_model to %s', case g.privilege_type when 'INSERT' then 'select, insert, update' else 'select' end, g.role);
    end loop;
end $$;
