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

drop trigger if exists keep_commit_order on {{schema}}.outbox;
drop trigger if exists keep_commit_order on {{schema}}.topic_event;
drop function if exists {{schema}}.keep_commit_order(), {{schema}}.is_own_row(xid, timestamptz);

create index if not exists topic_event_aggregate on {{schema}}.topic_event (aggregate_id);
drop index if exists {{schema}}.topic_event_aggregate_seq;
