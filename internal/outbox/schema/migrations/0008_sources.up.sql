-- Source ids of the outbox beside meta.source_id. There are a few at most: the row is updated all the time and must stay small.
alter table {{schema}}.meta
    -- Under which it has published before: what becomes of those events settles its rows.
    add column if not exists former_sources uuid[] not null default '{}',
    -- Of the outbox that this one is a copy of. They are its own once an operator says that the original is gone.
    add column if not exists original_sources uuid[] not null default '{}';

-- A relay that finds its database in another place takes a new source id; relays of older programs do, too.
create or replace function {{schema}}.remember_original() returns trigger language plpgsql as $$
begin
    if new.source_id <> old.source_id then
        -- The lease of this relay is the first one where none has ever published under the old id, as in a template.
        new.original_sources := case when old.lease_epoch > 1 then old.former_sources || old.source_id else '{}' end;
        new.former_sources := '{}';
    end if;
    return new;
end $$;
drop trigger if exists remember_original on {{schema}}.meta;
create trigger remember_original before update of source_id on {{schema}}.meta for each row execute function {{schema}}.remember_original();
