select 1; -- 0044 drops the column
