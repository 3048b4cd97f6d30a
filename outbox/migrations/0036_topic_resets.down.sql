alter table if exists {{schema}}.topic drop column if exists declared_since;
