-- What people configured and only NATS would hold: tokens, notification rules, webhook endpoints. Package admin/backup writes it.
-- It is the admin server's alone: nobody else may read it, whatever default privileges say.
do $$
declare
    owner  regrole := (select relowner from pg_class where oid = '{{schema}}.outbox'::regclass);
    reader text;
begin
    if to_regclass('{{schema}}.admin_backup') is not null then
        return; -- with the grants that it has
    end if;
    create table {{schema}}.admin_backup (
        bucket    text not null,
        key       text not null,
        document  json not null, -- without its secrets
        sealed    bytea,         -- the whole document, encrypted
        sealed_by text,          -- the key's fingerprint; '': there was no key. null: the document holds no secret
        store     bigint not null, -- when the bucket's stream was made: another time is another store
        revision  bigint not null, -- in that stream; 0: it may not have come there
        saved_at  timestamptz not null default now(),
        primary key (bucket, key)
    );
    if pg_has_role(owner, 'member') then
        execute 'alter table {{schema}}.admin_backup owner to ' || owner;
    end if;
    for reader in
        select distinct case grantee when 0 then 'public' else grantee::regrole::text end
        from pg_class, aclexplode(relacl)
        where oid = '{{schema}}.admin_backup'::regclass and grantee <> relowner
    loop
        execute 'revoke all on {{schema}}.admin_backup from ' || reader;
    end loop;
end $$;
