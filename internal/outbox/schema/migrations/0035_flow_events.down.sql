do $$
begin
    if exists (select from {{schema}}.flow
        where progress::text like '{"format":1,"revision":%' and (state in ('running', 'undoing', 'dead') or problem is not null))
    then
        raise object_not_in_prerequisite_state using message = 'some flows need this release: let them finish, or resolve them';
    end if;
end $$;
drop trigger if exists flow_revision on {{schema}}.flow;
drop trigger if exists flow_started_kept on {{schema}}.flow;
drop function if exists {{schema}}.flow_started_kept(), {{schema}}.flow_take_kept(text, text);
drop table if exists {{schema}}.flow_kept;
