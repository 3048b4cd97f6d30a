package advice

// A Code names one kind of advice. Users keep codes in their settings, so never rename one.
type Code string

// The codes, which docs/reference/advice.md explains.
const (
	BatchFailNil     Code = "batch-fail-nil"
	BatchHeader      Code = "batch-header"
	ConvertedField   Code = "converted-field"
	CronExpression   Code = "cron-expression"
	DurationUnit     Code = "duration-unit"
	EndpointFilter   Code = "endpoint-filter"
	FairHeader       Code = "fair-header"
	KeyReused        Code = "key-reused"
	LargeBaggage     Code = "large-baggage"
	LateHistory      Code = "late-history"
	LateSuccess      Code = "late-success"
	LeafPayload      Code = "leaf-payload"
	LiteralVariable  Code = "literal-variable"
	LostValue        Code = "lost-value"
	MissingSagaRelay Code = "missing-saga-relay"
	NoBackupKey      Code = "no-backup-key"
	OwnEvent         Code = "own-event"
	ReplacedSchedule Code = "replaced-schedule"
	RetriesDiffer    Code = "retries-differ"
	ReusedAggregate  Code = "reused-aggregate"
	SecondCall       Code = "second-call"
	SeveralOutboxes  Code = "several-outboxes"
	SeveralServices  Code = "several-services"
	SingleConnection Code = "single-connection"
	SmallPool        Code = "small-pool"
	TenantHeader     Code = "tenant-header"
	TooOldToUndo     Code = "too-old-to-undo"
	UnnamedWork      Code = "unnamed-work"
	ValueReceiver    Code = "value-receiver"
	WebhooksOff      Code = "webhooks-off"
	WrittenOnly      Code = "written-only"
)
