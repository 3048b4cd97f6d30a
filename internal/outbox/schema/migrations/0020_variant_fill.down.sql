select 1; -- 0019 drops the columns
