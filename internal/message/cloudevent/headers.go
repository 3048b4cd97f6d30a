package cloudevent

// The wire form is a CloudEvents 1.0 message in binary mode. These names are read by
// other CloudEvents clients too; renaming one breaks them and every stored message.
// Type, consumer and key repeat the subject and the message id, but released handlers read only these headers.
const (
	HdrSpecVersion    = "ce-specversion"
	HdrID             = "ce-id"
	HdrSource         = "ce-source"
	HdrType           = "ce-type"
	HdrSubject        = "ce-subject"
	HdrTime           = "ce-time"
	HdrContentType    = "ce-datacontenttype"
	HdrConsumer       = "ce-consumer"
	HdrAggregateType  = "ce-aggregatetype"
	HdrIdempotencyKey = "ce-idempotencykey"
	HdrTraceID        = "ce-traceid"
	HdrMaxRetries     = "ce-maxretries"
	HdrTraceParent    = "traceparent"
	HdrTraceState     = "tracestate"

	// Mesh-specific headers. An absent header means 0.
	HdrGeneration  = "mesh-generation"
	HdrRetryCount  = "mesh-retry-count"
	HdrLastAttempt = "mesh-last-attempt"
	HdrSequence    = "mesh-seq"
	HdrPosition    = "mesh-position"
	HdrLoggedAt    = "mesh-logged-at"
	// HdrCause is set only beside an idempotency key.
	HdrCause = "mesh-cause"
	// HdrRepublished is set to "1" if an earlier message of the event may have been handled.
	HdrRepublished = "mesh-republished"
)

// WithheldContentType marks a message or dead letter whose payload was too large to reach the process.
const WithheldContentType = "application/x-jetmesh-withheld"
