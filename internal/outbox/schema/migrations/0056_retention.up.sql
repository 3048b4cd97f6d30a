-- By the relay's retention, an admin server alerts before the waiting events of a webhook endpoint are purged.
alter table {{schema}}.meta add column if not exists retention interval;
