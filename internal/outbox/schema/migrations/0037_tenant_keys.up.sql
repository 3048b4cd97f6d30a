-- write(), publish() and schedule() refuse an event whose key belongs to another tenant, instead of dropping it as a repeat.
-- An erased event has lost its tenant, so its aggregate decides.
do $$
declare
    repeated constant text := $text$    return jsonb_build_object('id', known.id, 'existed', true,$text$;
    refusal constant text := $text$    if nullif(known.headers ->> 'tenant', '') <> nullif(headers ->> 'tenant', '')
        or known.content_type = 'application/vnd.jetmesh.erased' and headers ->> 'tenant' <> '' and (known.aggregate_type, known.aggregate_id) <> (aggregate_type, aggregate_id)
    then
        raise unique_violation using message = 'outbox: the event was not stored: its idempotency key or id belongs to an event of another tenant: put the tenant into the key';
    end if;
$text$;
    f record;
begin
    for f in
        select pg_get_functiondef(oid) as definition, proowner::regrole as creator, proname from pg_proc
        where pronamespace = '{{schema}}'::regnamespace and proname in ('write', 'publish', 'schedule')
            and strpos(prosrc, repeated) > 0 and strpos(prosrc, refusal) = 0
    loop
        if not pg_has_role(f.creator, 'usage') then
            raise insufficient_privilege using message = format(
                'role %s owns %s() in schema {{schema}}: migrate as that role, or give the function to %I', f.creator, f.proname, current_user);
        end if;
        execute replace(f.definition, repeated, refusal || repeated);
    end loop;
end $$;
