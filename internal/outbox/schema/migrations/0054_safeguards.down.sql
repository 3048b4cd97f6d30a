create or replace function {{schema}}.check_inbox() returns boolean language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
    if not exists (select from pg_index where indrelid = '{{schema}}.inbox'::regclass and indisunique) then
        raise object_not_in_prerequisite_state using
            message = 'table {{schema}}.inbox lacks its primary key: wait until the restore has ended, or repeat it if it has failed';
    end if;
    return true;
end $$;

drop function if exists {{schema}}.require_safeguards(regclass), {{schema}}.missing_safeguards();
