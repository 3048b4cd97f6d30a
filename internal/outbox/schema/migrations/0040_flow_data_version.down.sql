do $$
begin
    if exists (select from {{schema}}.flow
        where progress::text like '{"format":1,"revision":1,"dataVersion":%' and (state in ('running', 'undoing', 'dead') or problem is not null))
    then
        raise object_not_in_prerequisite_state using message = 'some flows need this release: let them finish, or resolve them';
    end if;
end $$;
drop trigger if exists flow_data_version on {{schema}}.flow;
