-- A failover can bring back a debounced event that has been sent. A later change must not be delivered under its id,
-- because a receiver would take it for a repeat. debounce_server tells which run of Postgres took the latest change.
alter table {{schema}}.scheduled add column if not exists debounce_server timestamptz;
alter table {{schema}}.topic_scheduled add column if not exists debounce_server timestamptz;

-- A due event of another server loses its key, as if the relay had moved it. The write then makes a new event.
create or replace function {{schema}}.debounce_written() returns trigger language plpgsql as $$
begin
    new.debounce_server := pg_postmaster_start_time();
    if tg_op = 'UPDATE' then
        return new;
    elsif tg_table_name = 'scheduled' then
        update {{schema}}.scheduled set debounce_key = null
        where debounce_key = new.debounce_key and event_type = new.event_type and consumer = new.consumer
            and not_before <= clock_timestamp() and debounce_server is distinct from new.debounce_server;
    else
        update {{schema}}.topic_scheduled set debounce_key = null
        where debounce_key = new.debounce_key and event_type = new.event_type
            and not_before <= clock_timestamp() and debounce_server is distinct from new.debounce_server;
    end if;
    return new;
end $$;

drop trigger if exists debounce_written on {{schema}}.scheduled;
create trigger debounce_written before insert or update of idempotency_key on {{schema}}.scheduled for each row
    when (new.debounce_key is not null) execute function {{schema}}.debounce_written();
drop trigger if exists debounce_written on {{schema}}.topic_scheduled;
create trigger debounce_written before insert or update of idempotency_key on {{schema}}.topic_scheduled for each row
    when (new.debounce_key is not null) execute function {{schema}}.debounce_written();
