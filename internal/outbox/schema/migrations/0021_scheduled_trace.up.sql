-- Every trace looks for scheduled events by their trace id.
create index if not exists scheduled_trace on {{schema}}.scheduled (trace_id);
