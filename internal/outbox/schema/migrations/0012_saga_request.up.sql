-- A saga that was started with an id: a repeated request finds it, and its result.
alter table {{schema}}.saga
    add column if not exists request_id text,
    add column if not exists service    text,
    add column if not exists result     json; -- Work.Result if the saga committed, else the kind of its failure
create unique index if not exists saga_request on {{schema}}.saga (request_id, service, name) where request_id is not null;

-- Relays announce the action codes that they can compensate, so that an executor can warn when no relay runs.
create table if not exists {{schema}}.saga_relay (
    code       text primary key,
    expires_at timestamptz not null,
    home       text -- home() at the first announcement; it differs in a copy of the database
);

-- Roles have the same rights on it as on the table of sagas.
do $$
declare
    g record;
begin
    for g in
        select distinct privilege_type, case grantee when 0 then 'public' else grantee::regrole::text end as role
        from pg_class, aclexplode(coalesce(relacl, acldefault('r', relowner)))
        where oid = '{{schema}}.saga'::regclass and privilege_type in ('SELECT', 'INSERT', 'UPDATE')
    loop
        execute 'grant ' || g.privilege_type || ' on {{schema}}.saga_relay to ' || g.role;
    end loop;
end $$;
