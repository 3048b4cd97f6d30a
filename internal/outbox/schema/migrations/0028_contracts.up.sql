-- The contracts files of the deployed services that write to this outbox.
create table if not exists {{schema}}.contract (
    service   text primary key,
    file      json not null,
    retired   json not null default '[]', -- the writers of its earlier files that this one lacks
    since     json not null default '{}', -- when each writer was first pushed or was retired, by its hash
    pushed_at timestamptz not null default now()
);

-- A role that reads events may read the files. A role that updates events, as an admin server does, may write them.
do $$
declare
    g record;
begin
    for g in
        select distinct privilege_type, case grantee when 0 then 'public' else grantee::regrole::text end as role
        from pg_class, aclexplode(coalesce(relacl, acldefault('r', relowner)))
        where oid = '{{schema}}.outbox'::regclass and privilege_type in ('SELECT', 'UPDATE')
    loop
        execute 'grant ' || case g.privilege_type when 'UPDATE' then 'insert, update, delete' else 'select' end || ' on {{schema}}.contract to ' || g.role;
    end loop;
end $$;
