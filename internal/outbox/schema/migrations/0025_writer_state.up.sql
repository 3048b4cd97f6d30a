-- Each write needs two facts from the row of meta, which the relay updates every second. While an old snapshot is open, the row's
-- versions pile up, and a read visits them all. A sequence has no versions, so a trigger copies both facts into one:
--
--     value / 10^8   until when writers notify, in tenths of a second since 1970
--     value % 10^8   max_payload
--
-- A value below 10^8 says nothing, and writers then read meta. So a restore or a script may reset the sequence.
create sequence if not exists {{schema}}.meta_copy;
grant select on sequence {{schema}}.meta_copy to public;

-- A relay renews its lease of 5 s every 1.25 s. So writers stop notifying a dead relay 3 s before its lease ends.
create or replace function {{schema}}.copy_meta() returns trigger language plpgsql security definer set search_path = pg_catalog, pg_temp as $$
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
drop trigger if exists copy_meta on {{schema}}.meta;
create trigger copy_meta after insert or update or delete on {{schema}}.meta for each row execute function {{schema}}.copy_meta();
drop trigger if exists copy_meta_truncate on {{schema}}.meta;
create trigger copy_meta_truncate after truncate on {{schema}}.meta execute function {{schema}}.copy_meta();
update {{schema}}.meta set max_payload = max_payload;

-- It returns no row if meta has none. Go writers use the same query, store.WriterState.
create or replace function {{schema}}.writer_state() returns table (max_payload integer, relay_asleep boolean) language sql stable rows 1 as $$
    select * from (
        select case when v >= 100000000 then (v % 100000000)::integer else (select max_payload from {{schema}}.meta) end as max_payload,
            case when v >= 100000000 then v / 100000000 > 10 * date_part('epoch', clock_timestamp())
                else (select relay_asleep and (lease_until - interval '3 s' > clock_timestamp()) is not false from {{schema}}.meta) end
        from pg_sequence_last_value(case when has_sequence_privilege(to_regclass('{{schema}}.meta_copy'), 'select') then to_regclass('{{schema}}.meta_copy') end) v
    ) s where s.max_payload is not null
$$;
grant execute on function {{schema}}.writer_state() to public;

-- write() and publish() read writer_state() instead of meta. publish() also takes its transaction's id before its row takes a seq, as
-- write() does. The relay relies on that order to know which seqs can no longer appear.
do $$
declare
    owner regrole := (select relowner from pg_class where oid = '{{schema}}.meta'::regclass);
    definition text;
    creator regrole;
begin
    for definition, creator in
        select pg_get_functiondef(oid), proowner from pg_proc
        where pronamespace = '{{schema}}'::regnamespace and proname in ('write', 'publish') and prosrc like '%into outbox_state from %.meta m;%'
    loop
        if not pg_has_role(creator, 'usage') then
            raise insufficient_privilege using message = format(
                'role %s owns write() or publish() in schema {{schema}}: migrate as that role, or give both functions to %I', creator, current_user);
        end if;
        execute replace(replace(definition, '.meta m;', '.writer_state() m;'),
            '    if not_before is null then', '    perform pg_current_xact_id(); if not_before is null then');
    end loop;
    if pg_has_role(owner, 'member') then
        execute 'alter sequence {{schema}}.meta_copy owner to ' || owner;
        execute 'alter function {{schema}}.copy_meta() owner to ' || owner;
        execute 'alter function {{schema}}.writer_state() owner to ' || owner;
    end if;
end $$;
