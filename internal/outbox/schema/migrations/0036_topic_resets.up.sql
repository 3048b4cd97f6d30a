-- By consumer: the time of the retention that it had declared when an operator last set the type's. Its declarations from
-- before that time no longer count. By consumer and " removed": when it had been unsubscribed, which ends them all.
alter table {{schema}}.topic add column if not exists declared_since jsonb;

-- By consumer: a time by which all of its purged events were settled that had been written, not published.
alter table {{schema}}.meta add column if not exists purged_written jsonb not null default '{}';
