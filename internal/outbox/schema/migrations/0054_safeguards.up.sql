-- Handlers and relays wait until a restore has made the triggers and unique indexes that they rely on.

-- A safeguard is a trigger or a unique index that handlers and relays rely on. pg_restore makes them last, after it has
-- loaded the rows. This names those that are missing or disabled. Indexes are counted, because a reindex may rename them.
create or replace function {{schema}}.missing_safeguards() returns text[] language sql stable set search_path = pg_catalog, pg_temp as $$
    select array(
        select p.problem from (values
            ('barrier', 1, ''), ('binding', 1, ''), ('failure', 1, ''), ('flow', 2, 'flow_started flow_started_kept'), ('flow_kept', 1, ''),
            ('inbox', 1, 'second_note'), ('mark', 1, ''), ('meta', 1, 'copy_meta copy_meta_truncate remember_original'),
            ('outbox', 3, 'follow_failure follow_purge follow_truncate reopen_copy'), ('outbox_attempt', 1, ''), ('read_model', 1, ''),
            ('recurring', 1, 'recurring_respelled recurring_retimed recurring_zoned'), ('saga', 2, ''), ('saga_step', 1, ''),
            ('scheduled', 3, 'debounce_joined debounce_released debounce_written'), ('topic', 1, ''),
            ('topic_event', 2, 'return_all_payloads return_changed_payload return_purged_payloads'),
            ('topic_scheduled', 3, 'debounce_joined debounce_released debounce_written'), ('topic_subscriber', 1, '')
        ) t (name, unique_indexes, triggers),
        to_regclass('{{schema}}.' || t.name) relation,
        lateral (
            select 'a unique index of table ' || t.name || ' is missing'
            where (select count(*) from pg_index where indrelid = relation and indisunique and indisvalid) < t.unique_indexes
            union all
            select 'trigger ' || wanted || ' of table ' || t.name || case when g.oid is null then ' is missing' else ' is disabled' end
            from unnest(string_to_array(t.triggers, ' ')) wanted left join pg_trigger g on g.tgrelid = relation and g.tgname = wanted::name
            where g.oid is null or g.tgenabled not in ('O', 'A')
        ) p (problem) order by 1)
$$;

-- It is declared immutable, so that Postgres runs it when it plans check_inbox, and not for each note. A failure leaves no
-- plan. The argument ends the plan with any change to the inbox's indexes or triggers.
create or replace function {{schema}}.require_safeguards(inbox regclass) returns boolean language plpgsql immutable set search_path = pg_catalog, pg_temp as $$
declare
    missing constant text[] := {{schema}}.missing_safeguards();
begin
    if missing <> '{}' then
        raise object_not_in_prerequisite_state using
            message = format('in schema {{schema}}, %s: wait until the restore has ended, or else run `jetmesh doctor`', missing[1]);
    end if;
    return true;
end $$;

-- It fails while a safeguard is missing. Handlers would then work on empty tables, and run repeats again.
create or replace function {{schema}}.check_inbox() returns boolean language plpgsql stable as $$
begin
    return {{schema}}.require_safeguards('{{schema}}.inbox'::pg_catalog.regclass);
end $$;

grant execute on function {{schema}}.missing_safeguards(), {{schema}}.require_safeguards(regclass) to public;
