create or replace function {{schema}}.follow_failure() returns trigger language plpgsql security definer set search_path = pg_catalog, pg_temp as $$
begin
    if tg_op = 'TRUNCATE' then
        delete from {{schema}}.failure;
    elsif tg_op = 'DELETE' then
        delete from {{schema}}.failure where seq = old.seq;
    elsif new.status not in ('failed', 'skipped') then
        delete from {{schema}}.failure where seq = new.seq;
    elsif (new.status, new.generation, new.attempt) is distinct from (old.status, old.generation, old.attempt) then
        insert into {{schema}}.failure as f values (new.seq,
            {{schema}}.error_fingerprint(new.consumer, new.event_type, new.aggregate_type, coalesce(new.error_code, ''), coalesce(new.error_message, '')),
            new.status = 'skipped', coalesce(new.tracked_status = 'redeliver', false) and new.next_retry_at is not null, new.next_retry_at, new.updated_at, new.updated_at, new.created_at,
            new.consumer, new.event_type, new.aggregate_type, coalesce(new.error_code, ''))
        on conflict (seq) do update set fingerprint = excluded.fingerprint, skipped = excluded.skipped, postponed = excluded.postponed,
            next_retry_at = excluded.next_retry_at, failed_at = excluded.failed_at, error_code = excluded.error_code;
    end if;
    return null;
end $$;
alter table if exists {{schema}}.failure drop column if exists variant, drop column if exists error_text;
drop function if exists {{schema}}.error_variant(text);
drop function if exists {{schema}}.error_searchable(text);
