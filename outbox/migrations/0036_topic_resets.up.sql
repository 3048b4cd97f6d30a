-- By consumer: the time of the retention that it had declared when an operator last set the type's. Its declarations from
-- before that time no longer count.
alter table {{schema}}.topic add column if not exists declared_since jsonb;
