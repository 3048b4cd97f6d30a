-- Two outboxes may use one idempotency key or event id for different aggregates. Those are two actions, and each needs a note.
-- aggregate is a digest of the event's aggregate. It is null in the notes of 0.4, which stand for every aggregate.
-- Its lower half is of the tenant, or 0, which stands for every tenant.
alter table {{schema}}.inbox add column if not exists aggregate bigint;

-- If its key is taken, a handler inserts the note again under key#digest. This drops that note, unless the key's note is
-- of another aggregate. It is a trigger because a handler's user may not read the inbox.
create or replace function {{schema}}.second_note() returns trigger language plpgsql security definer set search_path = pg_catalog, pg_temp as $$
begin
    perform from {{schema}}.inbox i
    where (i.subscription, i.consumer, i.event_type, i.key) = (new.subscription, new.consumer, new.event_type, regexp_replace(new.key, '#[^#]*$', ''))
        and i.aggregate not in (new.aggregate, new.aggregate >> 32 << 32) and i.aggregate >> 32 << 32 <> new.aggregate;
    if not found then
        return null;
    end if;
    return new;
end $$;

drop trigger if exists second_note on {{schema}}.inbox;
create trigger second_note before insert on {{schema}}.inbox for each row
    when (new.key like '_%#%') execute function {{schema}}.second_note();
