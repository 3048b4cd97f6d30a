-- Each object of schema mesh, with its definition. The wording depends on the version of Postgres.
with relation as (select * from pg_class where relnamespace = 'mesh'::regnamespace)
select 'relation ' || relname, concat_ws(' ', relkind, relpersistence, relreplident, relrowsecurity, reloptions, pg_get_indexdef(oid), pg_get_viewdef(oid),
    (select toast.reloptions from pg_class toast where toast.oid = r.reltoastrelid),
    (select to_jsonb(s) - 'seqrelid' from pg_sequence s where seqrelid = r.oid))
from relation r
union all
select format('column %s.%s', relname, attname), concat_ws(' ', 'number', row_number() over (partition by attrelid order by attnum),
    format_type(atttypid, atttypmod), attcollation::regcollation, case when attnotnull then 'not null' end, 'default ' || pg_get_expr(adbin, adrelid),
    attidentity, attgenerated, attstorage, attoptions, 'statistics ' || attstattarget)
from relation r join pg_attribute on attrelid = r.oid left join pg_attrdef on (adrelid, adnum) = (attrelid, attnum)
where relkind = 'r' and attnum > 0 and not attisdropped
union all
-- A migration adds a constraint as "not valid", so that it need not read the stored rows.
select format('constraint %s of %s', conname, relname), replace(pg_get_constraintdef(c.oid), ' NOT VALID', '')
from relation r join pg_constraint c on conrelid = r.oid
union all
select format('trigger %s of %s', tgname, relname), concat_ws(' ', pg_get_triggerdef(t.oid), tgenabled)
from relation r join pg_trigger t on tgrelid = r.oid where not tgisinternal
union all
-- Migrations create some functions in a loop, which indents them.
select 'function ' || oid::regprocedure, regexp_replace(pg_get_functiondef(oid), '^ +', '', 'gn')
from pg_proc where pronamespace = 'mesh'::regnamespace
