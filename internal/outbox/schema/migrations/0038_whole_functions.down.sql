-- Version 37 has the same bodies, so there is nothing to revert.
select 1;
