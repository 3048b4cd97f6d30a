drop index if exists {{schema}}.scheduled_trace;
