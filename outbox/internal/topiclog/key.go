package topiclog

// CopyKey is the SQL expression for the key of a copy. It reads consumer, run and idempotency_key of a row named e.
const CopyKey = wantedKey
