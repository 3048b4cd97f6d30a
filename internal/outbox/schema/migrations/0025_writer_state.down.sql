do $$
declare
    definition text;
begin
    for definition in
        select pg_get_functiondef(oid) from pg_proc
        where pronamespace = '{{schema}}'::regnamespace and proname in ('write', 'publish') and prosrc like '%.writer_state() m;%'
    loop
        execute replace(replace(definition, '.writer_state() m;', '.meta m;'),
            '    perform pg_current_xact_id(); if not_before is null then', '    if not_before is null then');
    end loop;
end $$;
drop function if exists {{schema}}.writer_state();
drop function if exists {{schema}}.copy_meta() cascade;
drop sequence if exists {{schema}}.meta_copy;
