-- home() identifies this database: its cluster and its oid.
create function {{schema}}.home() returns text language sql stable as $$
    select c.system_identifier || '/' || d.oid from pg_control_system() c, pg_database d where d.datname = current_database()
$$;

-- Begins every write of a relay: one that lost its lease writes nothing.
create function {{schema}}.check_lease(epoch bigint) returns void language plpgsql as $$
begin
    if epoch <> (select lease_epoch from {{schema}}.meta) then
        raise exception 'another relay has taken over' using errcode = 'JM001';
    end if;
end $$;

-- A relay that finds its database in another place takes a new source id.
create function {{schema}}.remember_original() returns trigger language plpgsql as $$
begin
    if new.source_id <> old.source_id then
        -- The lease of this relay is the first one where none has ever published under the old id, as in a template.
        new.original_sources := case when old.lease_epoch > 1 then old.former_sources || old.source_id else '{}' end;
        new.former_sources := '{}';
    end if;
    return new;
end $$;
create trigger remember_original before update of source_id on {{schema}}.meta for each row execute function {{schema}}.remember_original();

-- A relay renews its lease of 5 s every 1.25 s. So writers stop notifying a dead relay 3 s before its lease ends.
create function {{schema}}.copy_meta() returns trigger language plpgsql security definer set search_path = pg_catalog, pg_temp as $$
declare
    notify_until bigint := 1;
begin
    if tg_relid <> '{{schema}}.meta'::regclass then -- anyone may attach this function to a table of their own
        return null;
    end if;
    if tg_op in ('DELETE', 'TRUNCATE') or new.max_payload not between 0 and 99999999 then
        perform setval('{{schema}}.meta_copy', 1);
        return null;
    end if;
    if new.relay_asleep then
        notify_until := 10 * greatest(1, extract(epoch from least(new.lease_until - interval '3 s', '2200-01-01 00:00+00')));
    end if;
    perform setval('{{schema}}.meta_copy', notify_until * 100000000 + new.max_payload);
    return null;
end $$;
create trigger copy_meta after insert or update or delete on {{schema}}.meta for each row execute function {{schema}}.copy_meta();
create trigger copy_meta_truncate after truncate on {{schema}}.meta execute function {{schema}}.copy_meta();

-- It returns no row if meta has none. Go writers use the same query, store.WriterState.
create function {{schema}}.writer_state() returns table (max_payload integer, relay_asleep boolean) language sql stable rows 1 as $$
    select * from (
        select case when v >= 100000000 then (v % 100000000)::integer else (select max_payload from {{schema}}.meta) end as max_payload,
            case when v >= 100000000 then v / 100000000 > 10 * date_part('epoch', clock_timestamp())
                else (select relay_asleep and (lease_until - interval '3 s' > clock_timestamp()) is not false from {{schema}}.meta) end
        from pg_sequence_last_value(case when has_sequence_privilege(to_regclass('{{schema}}.meta_copy'), 'select') then to_regclass('{{schema}}.meta_copy') end) v
    ) s where s.max_payload is not null
$$;
