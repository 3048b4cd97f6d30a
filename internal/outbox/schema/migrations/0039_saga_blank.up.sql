-- The fields that a step's request omits because they were empty. Their absence is no sign of a rename.
alter table {{schema}}.saga_step add column if not exists blank text[];
