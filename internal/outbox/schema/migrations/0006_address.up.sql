-- Mail addresses differ from event to event, as ids do.
create or replace function {{schema}}.error_pattern(message text) returns text language sql immutable parallel safe as $$
    select regexp_replace(regexp_replace(regexp_replace(regexp_replace(regexp_replace(left(message, 500),
        '"[^"]*"|`[^`]*`', '*', 'g'),
        '(^|[^A-Za-z0-9])''[^'']*''', '\1*', 'g'),
        '[^ \t\n\r<>(),;:]+@[^ \t\n\r<>(),;:]+', '*', 'g'),
        '[A-Za-z0-9_-]*[0-9][A-Za-z0-9_-]*', '*', 'g'),
        '[*]([.:,+/]?[*])+', '*', 'g')
$$;
update {{schema}}.failure f
set fingerprint = {{schema}}.error_fingerprint(o.consumer, o.event_type, o.aggregate_type, coalesce(o.error_code, ''), coalesce(o.error_message, ''))
from {{schema}}.outbox o where o.seq = f.seq and o.error_message like '%@%';
