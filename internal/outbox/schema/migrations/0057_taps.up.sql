-- oldest program: 57
-- Gives taps and the routers of webhooks rows of their own.

create table if not exists {{schema}}.tap (
    consumer   text not null,
    event_type text not null,
    source     text not null,
    start_at   timestamptz not null,
    place      bigint not null default 0,
    rewound    bigint not null default 0,
    inherited  jsonb,
    primary key (consumer, event_type)
) with (fillfactor = 20);

alter table {{schema}}.topic_subscriber drop column if exists taps_only;

-- The router becomes this consumer's owner, and must not get the events again that it has routed.
update {{schema}}.meta set unowned_from = unowned_from - 'webhook-topics' where unowned_from ? 'webhook-topics';

-- An upgrade needs no new grant. Only a relay's role may both update table meta and purge the outbox.
do $$
declare
    g record;
begin
    for g in
        select case grantee when 0 then 'public' else grantee::regrole::text end as role,
            bool_or(relname = 'meta' and privilege_type = 'UPDATE') and bool_or(relname = 'outbox' and privilege_type = 'DELETE') as is_relay
        from pg_class, aclexplode(coalesce(relacl, acldefault('r', relowner)))
        where oid in ('{{schema}}.meta'::regclass, '{{schema}}.outbox'::regclass)
        group by grantee having bool_or(relname = 'outbox' and privilege_type = 'SELECT')
    loop
        execute 'grant select on {{schema}}.tap to ' || g.role;
        if g.is_relay then
            execute 'grant insert, update, delete on {{schema}}.tap to ' || g.role;
            execute 'grant insert on {{schema}}.outbox to ' || g.role;
            execute 'grant select on {{schema}}.topic_event to ' || g.role;
        end if;
    end loop;
end $$;
