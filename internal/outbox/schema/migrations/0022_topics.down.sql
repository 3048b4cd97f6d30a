drop function if exists {{schema}}.topic_copy_id;
drop table if exists {{schema}}.topic_subscriber, {{schema}}.topic, {{schema}}.topic_scheduled, {{schema}}.topic_event;
