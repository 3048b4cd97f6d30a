package eventstate

// FailingSagaSQL is true for a saga that is retried under RetryFor, and old enough for an alert. It searches the text,
// because the JSON operators fail on a stored \u0000. The redundant first condition selects the index saga_outcome.
const FailingSagaSQL = `outcome <> 'committed' and outcome = 'aborting' and result::text like '%"retrying":true%' and created_at < now() - interval '5 minutes'`
