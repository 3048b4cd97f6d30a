-- The failures of before, in a transaction of their own: 0004 locks the outbox, and this takes some seconds for each 100,000. Rows that
-- failed are locked meanwhile, new events are not.
insert into {{schema}}.failure
select o.seq, {{schema}}.error_fingerprint(o.consumer, o.event_type, o.aggregate_type, coalesce(o.error_code, ''), coalesce(o.error_message, '')),
    o.status = 'skipped', o.tracked_status = 'redeliver' and o.next_retry_at is not null, o.next_retry_at,
    coalesce((select min(a.started_at) from {{schema}}.outbox_attempt a where a.event_id = o.id and a.error_code <> ''), o.updated_at), o.updated_at, o.created_at,
    o.consumer, o.event_type, o.aggregate_type, coalesce(o.error_code, '')
from {{schema}}.outbox o
where o.tracked_status is not null and o.status in ('failed', 'skipped')
for share of o
on conflict (seq) do nothing;
