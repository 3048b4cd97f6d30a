drop table if exists {{schema}}.chart_minute, {{schema}}.chart_mark;
