drop table {{schema}}.barrier;
drop table {{schema}}.saga_step;
drop table {{schema}}.saga;
