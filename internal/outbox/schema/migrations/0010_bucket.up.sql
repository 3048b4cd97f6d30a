-- In a transaction of its own: programs at work have locks on both tables, and 0009 would wait for them in a circle.
alter table {{schema}}.meta
    add column if not exists commands_bucket text,  -- which bucket of commands the outbox speaks of
    add column if not exists commands_last   bigint; -- number of the last message that it held
