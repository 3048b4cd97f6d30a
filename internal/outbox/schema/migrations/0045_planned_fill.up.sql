-- Earlier postponements. Of an event that has failed before, only its next run can tell.
-- A row that another transaction holds is being rewritten by the trigger. Waiting for it could deadlock with a relay.
update {{schema}}.failure set planned = true where seq in (
    select f.seq from {{schema}}.failure f join {{schema}}.outbox o using (seq)
    where f.postponed and not f.skipped and not f.planned and o.retry_count = 0
        and f.error_code not in ('no_handler', 'handler_timeout', 'held') and not starts_with(f.error_code, 'webhook_')
        and o.consumer !~ '^(flow-|jetmesh-commands$)' and o.error_message !~ 'the (run|database) of read model '
    for update of f skip locked);
