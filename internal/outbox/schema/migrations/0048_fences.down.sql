drop function if exists {{schema}}.note_to_fence(text, text, text, text[], text, text, bigint), {{schema}}.pass_fences(text, text, json);
