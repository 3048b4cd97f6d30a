select 1; -- 0004 drops the table
