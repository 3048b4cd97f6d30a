-- A handler calls this before its effect. It returns null while the read model is being emptied, and otherwise keeps that from
-- beginning until the handler's transaction ends.
create function {{schema}}.read_model_run(name text) returns integer language plpgsql as $$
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

-- If its key is taken, a handler inserts the note again under key#digest. This drops that note, unless the key's note is
-- of another aggregate. It is a trigger because a handler's user may not read the inbox.
create function {{schema}}.second_note() returns trigger language plpgsql security definer set search_path = pg_catalog, pg_temp as $$
begin
    perform from {{schema}}.inbox i
    where (i.subscription, i.consumer, i.event_type, i.key) = (new.subscription, new.consumer, new.event_type, regexp_replace(new.key, '#[^#]*$', ''))
        and i.aggregate not in (new.aggregate, new.aggregate >> 32 << 32) and i.aggregate >> 32 << 32 <> new.aggregate;
    if not found then
        return null;
    end if;
    return new;
end $$;
create trigger second_note before insert on {{schema}}.inbox for each row
    when (new.key like '_%#%') execute function {{schema}}.second_note();
