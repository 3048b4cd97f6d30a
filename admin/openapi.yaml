openapi: 3.1.0
info:
  title: jetmesh admin API
  version: "1"
  description: >-
    See and mend what an outbox and its mesh hold: events, failures, dead letters, compensation commands, sagas,
    subscriptions, relays. Times are RFC 3339 in UTC. Lists are newest first and go on with nextCursor. Errors are problem+json (RFC 9457)
    with a stable code. x-permission names the permission that an operation needs; with x-own the token that began the job needs none.
    With x-scoped, the permission may be limited to subscribers, as in outbox:event:view@mail; the operation then reaches only their records.
    A POST with x-read-only changes nothing and is not audited.
    A record in an answer lacks what the token may not view, and names the permission in withheld.
    Every operation but those of the session takes the query parameter outbox (see components), which runs it in another outbox of the mesh.
servers:
  - url: /
security:
  - token: []
paths:
  /api/v1/admin/outbox/events:
    get:
      operationId: listEvents
      tags: [events]
      summary: "A page of events, newest first, without payloads"
      description: >-
        Filters must all match; of one that is repeated, as in ?status=failed&status=skipped, one value must. With errorCode, fingerprint, variant,
        errorText, exhausted, failedFrom or sort=failed only events match that are failed or skipped now. A page is full, or the last; while `jetmesh
        migrate up` builds indexes, and where next to no event of very many of the consumers and types has the status, state or tenant, it may be short or empty, and nextCursor goes on.
        Scheduled events are listed only if state asks for them. They then come first, the earliest first.
        The copies that a webhook router has handled are listed only if consumer or idempotencyKey is given.
      x-permission: outbox:event:view
      x-scoped: true
      parameters:
        - {$ref: '#/components/parameters/Limit'}
        - {$ref: '#/components/parameters/Cursor'}
        - {$ref: '#/components/parameters/Statuses'}
        - {$ref: '#/components/parameters/EventStates'}
        - {$ref: '#/components/parameters/EventTenant'}
        - {$ref: '#/components/parameters/Consumers'}
        - {$ref: '#/components/parameters/EventTypes'}
        - {$ref: '#/components/parameters/AggregateTypes'}
        - {$ref: '#/components/parameters/AggregateId'}
        - {$ref: '#/components/parameters/IdempotencyKey'}
        - {$ref: '#/components/parameters/TraceId'}
        - {$ref: '#/components/parameters/CreatedFrom'}
        - {$ref: '#/components/parameters/CreatedTo'}
        - {$ref: '#/components/parameters/WrittenFrom'}
        - {$ref: '#/components/parameters/WrittenTo'}
        - {$ref: '#/components/parameters/ErrorCodes'}
        - {$ref: '#/components/parameters/Fingerprints'}
        - {$ref: '#/components/parameters/Variants'}
        - {$ref: '#/components/parameters/ErrorText'}
        - {$ref: '#/components/parameters/Exhausted'}
        - {$ref: '#/components/parameters/Planned'}
        - {$ref: '#/components/parameters/FailedFrom'}
        - {$ref: '#/components/parameters/PayloadText'}
        - {$ref: '#/components/parameters/SortOfEvents'}
      responses:
        '200':
          description: "The page"
          content: {application/json: {schema: {$ref: '#/components/schemas/EventPage'}}}
        '401': {$ref: '#/components/responses/Problem'}
        '403': {$ref: '#/components/responses/Problem'}
        '422': {$ref: '#/components/responses/Problem'}
        '503': {$ref: '#/components/responses/Problem'}
    post:
      operationId: enqueueEvent
      tags: [events]
      summary: "Enqueue; a repeat returns what exists, and the key of another action gets 409"
      x-permission: outbox:event:create
      parameters:
        - {$ref: '#/components/parameters/IdempotencyKeyHeader'}
      requestBody:
        required: true
        content: {application/json: {schema: {$ref: '#/components/schemas/EventNew'}}}
      responses:
        '201':
          description: "It was created"
          headers: {ETag: {$ref: '#/components/headers/ETag'}}
          content: {application/json: {schema: {$ref: '#/components/schemas/EventEnqueued'}}}
        '200':
          description: "It existed already"
          headers: {ETag: {$ref: '#/components/headers/ETag'}}
          content: {application/json: {schema: {$ref: '#/components/schemas/EventEnqueued'}}}
        '401': {$ref: '#/components/responses/Problem'}
        '403': {$ref: '#/components/responses/Problem'}
        '422': {$ref: '#/components/responses/Problem'}
        '503': {$ref: '#/components/responses/Problem'}
        '409': {$ref: '#/components/responses/Problem'}
        '413': {$ref: '#/components/responses/Problem'}
        '415': {$ref: '#/components/responses/Problem'}
  /api/v1/admin/outbox/event-counts:
    get:
      operationId: countEvents
      tags: [events]
      summary: "How many events are in each state"
      description: >-
        Each count is the length of GET events with the same filters and that state. A count reads about 100,000 rows at most;
        atLeast names those that stopped there. With outbox=*, the counts are sums.
      x-permission: outbox:event:view
      x-scoped: true
      parameters:
        - {$ref: '#/components/parameters/Statuses'}
        - {$ref: '#/components/parameters/EventTenant'}
        - {$ref: '#/components/parameters/Consumers'}
        - {$ref: '#/components/parameters/EventTypes'}
        - {$ref: '#/components/parameters/AggregateTypes'}
        - {$ref: '#/components/parameters/AggregateId'}
        - {$ref: '#/components/parameters/IdempotencyKey'}
        - {$ref: '#/components/parameters/TraceId'}
        - {$ref: '#/components/parameters/CreatedFrom'}
        - {$ref: '#/components/parameters/CreatedTo'}
        - {$ref: '#/components/parameters/WrittenFrom'}
        - {$ref: '#/components/parameters/WrittenTo'}
        - {$ref: '#/components/parameters/ErrorCodes'}
        - {$ref: '#/components/parameters/Fingerprints'}
        - {$ref: '#/components/parameters/Variants'}
        - {$ref: '#/components/parameters/ErrorText'}
        - {$ref: '#/components/parameters/Exhausted'}
        - {$ref: '#/components/parameters/Planned'}
        - {$ref: '#/components/parameters/FailedFrom'}
      responses:
        '200':
          description: "The counts"
          content: {application/json: {schema: {$ref: '#/components/schemas/EventCounts'}}}
        '401': {$ref: '#/components/responses/Problem'}
        '403': {$ref: '#/components/responses/Problem'}
        '422': {$ref: '#/components/responses/Problem'}
        '503': {$ref: '#/components/responses/Problem'}
  /api/v1/admin/outbox/events/export:
    get:
      operationId: exportEvents
      tags: [events]
      summary: "All events that match, as a file"
      x-permission: outbox:event:view
      x-scoped: true
      parameters:
        - {$ref: '#/components/parameters/FormatOfExport'}
        - {$ref: '#/components/parameters/WithPayloads'}
        - {$ref: '#/components/parameters/Statuses'}
        - {$ref: '#/components/parameters/EventStates'}
        - {$ref: '#/components/parameters/EventTenant'}
        - {$ref: '#/components/parameters/Consumers'}
        - {$ref: '#/components/parameters/EventTypes'}
        - {$ref: '#/components/parameters/AggregateTypes'}
        - {$ref: '#/components/parameters/AggregateId'}
        - {$ref: '#/components/parameters/IdempotencyKey'}
        - {$ref: '#/components/parameters/TraceId'}
        - {$ref: '#/components/parameters/CreatedFrom'}
        - {$ref: '#/components/parameters/CreatedTo'}
        - {$ref: '#/components/parameters/WrittenFrom'}
        - {$ref: '#/components/parameters/WrittenTo'}
        - {$ref: '#/components/parameters/ErrorCodes'}
        - {$ref: '#/components/parameters/Fingerprints'}
        - {$ref: '#/components/parameters/Variants'}
        - {$ref: '#/components/parameters/ErrorText'}
        - {$ref: '#/components/parameters/Exhausted'}
        - {$ref: '#/components/parameters/Planned'}
        - {$ref: '#/components/parameters/FailedFrom'}
        - {$ref: '#/components/parameters/PayloadText'}
        - {$ref: '#/components/parameters/SortOfEvents'}
      responses:
        '200': {$ref: '#/components/responses/Export'}
        '401': {$ref: '#/components/responses/Problem'}
        '403': {$ref: '#/components/responses/Problem'}
        '422': {$ref: '#/components/responses/Problem'}
        '429': {$ref: '#/components/responses/Problem'}
        '503': {$ref: '#/components/responses/Problem'}
  /api/v1/admin/outbox/events/failure-summary:
    get:
      operationId: summarizeEvents
      tags: [events]
      summary: "Failed and skipped ones in groups, whatever their errors"
      x-permission: outbox:event:view
      x-scoped: true
      parameters:
        - {$ref: '#/components/parameters/Consumer'}
        - {$ref: '#/components/parameters/EventType'}
        - {$ref: '#/components/parameters/AggregateType'}
      responses:
        '200':
          description: "The groups"
          content: {application/json: {schema: {$ref: '#/components/schemas/EventSummary'}}}
        '401': {$ref: '#/components/responses/Problem'}
        '403': {$ref: '#/components/responses/Problem'}
        '422': {$ref: '#/components/responses/Problem'}
        '503': {$ref: '#/components/responses/Problem'}
  /api/v1/admin/outbox/failure-groups:
    get:
      operationId: listFailureGroups
      tags: [events]
      summary: "What fails, or was skipped, for the same reason; first what waits for a person, then the largest"
      description: >-
        Groups are exact: they count this outbox's events as they stand now, in its database. Of webhook endpoints and of other outboxes, whose groups name a
        subscription, they count failure records, and of a disabled webhook endpoint the events that wait for it. With errorText, groups count
        only the events that match.
      x-permission: outbox:event:view
      x-scoped: true
      parameters:
        - {$ref: '#/components/parameters/Consumer'}
        - {$ref: '#/components/parameters/EventType'}
        - {$ref: '#/components/parameters/AggregateType'}
        - {$ref: '#/components/parameters/ErrorText'}
      responses:
        '200':
          description: "The groups"
          content: {application/json: {schema: {$ref: '#/components/schemas/FailureGroupList'}}}
        '401': {$ref: '#/components/responses/Problem'}
        '403': {$ref: '#/components/responses/Problem'}
        '422': {$ref: '#/components/responses/Problem'}
        '503': {$ref: '#/components/responses/Problem'}
  /api/v1/admin/outbox/failure-groups/origin:
    get:
      operationId: getFailureOrigin
      tags: [events]
      summary: "Whether a group's failures come from one process or build"
      description: >-
        It samples up to 100 attempts with the group's error. It names an origin if that had all of them, at least ten, while another process
        took such events too. Without outbox:subscription:view, the answer is empty.
      x-permission: outbox:event:view
      x-scoped: true
      parameters:
        - {$ref: '#/components/parameters/SampleId'}
        - {$ref: '#/components/parameters/SubscriptionOfGroup'}
      responses:
        '200':
          description: "The origin; empty if there is none"
          content: {application/json: {schema: {$ref: '#/components/schemas/FailureOrigin'}}}
        '401': {$ref: '#/components/responses/Problem'}
        '403': {$ref: '#/components/responses/Problem'}
        '404': {$ref: '#/components/responses/Problem'}
        '422': {$ref: '#/components/responses/Problem'}
        '503': {$ref: '#/components/responses/Problem'}
  /api/v1/admin/outbox/failure-groups/skips:
    get:
      operationId: listSkips
      tags: [jobs]
      summary: "Which jobs have skipped the events of a group"
      x-permission: outbox:job:view
      x-scoped: true
      x-own: true
      parameters:
        - {$ref: '#/components/parameters/SkippedGroup'}
        - {$ref: '#/components/parameters/ErrorText'}
      responses:
        '200':
          description: "The jobs, newest first"
          content: {application/json: {schema: {$ref: '#/components/schemas/SkipList'}}}
        '401': {$ref: '#/components/responses/Problem'}
        '403': {$ref: '#/components/responses/Problem'}
        '422': {$ref: '#/components/responses/Problem'}
        '503': {$ref: '#/components/responses/Problem'}
  /api/v1/admin/outbox/failure-groups/export:
    get:
      operationId: exportFailureGroups
      tags: [events]
      summary: "The failure groups as a file; refused above 1,000 groups"
      x-permission: outbox:event:view
      x-scoped: true
      parameters:
        - {$ref: '#/components/parameters/FormatOfExport'}
        - {$ref: '#/components/parameters/Consumer'}
        - {$ref: '#/components/parameters/EventType'}
        - {$ref: '#/components/parameters/AggregateType'}
        - {$ref: '#/components/parameters/ErrorText'}
      responses:
        '200': {$ref: '#/components/responses/Export'}
        '401': {$ref: '#/components/responses/Problem'}
        '403': {$ref: '#/components/responses/Problem'}
        '422': {$ref: '#/components/responses/Problem'}
        '429': {$ref: '#/components/responses/Problem'}
        '503': {$ref: '#/components/responses/Problem'}
  /api/v1/admin/outbox/events/replay-batch:
    post:
      operationId: replayEvents
      tags: [events]
      summary: "Replay many, by ids or filter; a job does it"
      x-permission: outbox:event:replay
      x-scoped: true
      parameters:
        - {$ref: '#/components/parameters/IdempotencyKeyHeader'}
      requestBody:
        required: true
        content: {application/json: {schema: {$ref: '#/components/schemas/EventReplayBatch'}}}
      responses:
        '200':
          description: "With dryRun: what would be replayed; nothing was done"
          content: {application/json: {schema: {$ref: '#/components/schemas/BatchPreview'}}}
        '202':
          description: "The set is fixed and the job is at work; its address is in Location"
          content: {application/json: {schema: {$ref: '#/components/schemas/Job'}}}
        '401': {$ref: '#/components/responses/Problem'}
        '403': {$ref: '#/components/responses/Problem'}
        '422': {$ref: '#/components/responses/Problem'}
        '503': {$ref: '#/components/responses/Problem'}
        '413': {$ref: '#/components/responses/Problem'}
        '415': {$ref: '#/components/responses/Problem'}
        '409': {$ref: '#/components/responses/Problem'}
  /api/v1/admin/outbox/events/skip-batch:
    post:
      operationId: skipEvents
      tags: [events]
      summary: "Make many unnecessary, by ids, filter or preview; a job does it"
      x-permission: outbox:event:skip
      x-scoped: true
      parameters:
        - {$ref: '#/components/parameters/IdempotencyKeyHeader'}
      requestBody:
        required: true
        content: {application/json: {schema: {$ref: '#/components/schemas/EventBatch'}}}
      responses:
        '200':
          description: "With dryRun: what would happen; nothing was done"
          content: {application/json: {schema: {$ref: '#/components/schemas/BatchPreview'}}}
        '202':
          description: "The set is fixed and the job is at work; its address is in Location"
          content: {application/json: {schema: {$ref: '#/components/schemas/Job'}}}
        '401': {$ref: '#/components/responses/Problem'}
        '403': {$ref: '#/components/responses/Problem'}
        '422': {$ref: '#/components/responses/Problem'}
        '503': {$ref: '#/components/responses/Problem'}
        '413': {$ref: '#/components/responses/Problem'}
        '415': {$ref: '#/components/responses/Problem'}
        '409': {$ref: '#/components/responses/Problem'}
  /api/v1/admin/outbox/events/fail-batch:
    post:
      operationId: failEvents
      tags: [events]
      summary: "Mark many failed; a job does it"
      x-permission: outbox:event:update
      x-scoped: true
      parameters:
        - {$ref: '#/components/parameters/IdempotencyKeyHeader'}
      requestBody:
        required: true
        content: {application/json: {schema: {$ref: '#/components/schemas/EventFailBatch'}}}
      responses:
        '200':
          description: "With dryRun: what would happen; nothing was done"
          content: {application/json: {schema: {$ref: '#/components/schemas/BatchPreview'}}}
        '202':
          description: "The set is fixed and the job is at work; its address is in Location"
          content: {application/json: {schema: {$ref: '#/components/schemas/Job'}}}
        '401': {$ref: '#/components/responses/Problem'}
        '403': {$ref: '#/components/responses/Problem'}
        '422': {$ref: '#/components/responses/Problem'}
        '503': {$ref: '#/components/responses/Problem'}
        '413': {$ref: '#/components/responses/Problem'}
        '415': {$ref: '#/components/responses/Problem'}
        '409': {$ref: '#/components/responses/Problem'}
  /api/v1/admin/outbox/events/dispatch-batch:
    post:
      operationId: dispatchEvents
      tags: [events]
      summary: "Mark many done; a job does it"
      x-permission: outbox:event:update
      x-scoped: true
      parameters:
        - {$ref: '#/components/parameters/IdempotencyKeyHeader'}
      requestBody:
        required: true
        content: {application/json: {schema: {$ref: '#/components/schemas/EventBatch'}}}
      responses:
        '200':
          description: "With dryRun: what would happen; nothing was done"
          content: {application/json: {schema: {$ref: '#/components/schemas/BatchPreview'}}}
        '202':
          description: "The set is fixed and the job is at work; its address is in Location"
          content: {application/json: {schema: {$ref: '#/components/schemas/Job'}}}
        '401': {$ref: '#/components/responses/Problem'}
        '403': {$ref: '#/components/responses/Problem'}
        '422': {$ref: '#/components/responses/Problem'}
        '503': {$ref: '#/components/responses/Problem'}
        '413': {$ref: '#/components/responses/Problem'}
        '415': {$ref: '#/components/responses/Problem'}
        '409': {$ref: '#/components/responses/Problem'}
  /api/v1/admin/outbox/events/{id}:
    get:
      operationId: getEvent
      tags: [events]
      summary: "One, whole, with attempts and what is known about its failures"
      x-permission: outbox:event:view
      x-scoped: true
      parameters:
        - {$ref: '#/components/parameters/Id'}
      responses:
        '200':
          description: "The record"
          headers: {ETag: {$ref: '#/components/headers/ETag'}}
          content: {application/json: {schema: {$ref: '#/components/schemas/EventDetail'}}}
        '401': {$ref: '#/components/responses/Problem'}
        '403': {$ref: '#/components/responses/Problem'}
        '422': {$ref: '#/components/responses/Problem'}
        '503': {$ref: '#/components/responses/Problem'}
        '404': {$ref: '#/components/responses/Problem'}
  /api/v1/admin/outbox/events/{id}/wait:
    get:
      operationId: waitForEvent
      tags: [events]
      summary: "Wait until a written, published or scheduled event is handled, exhausted or skipped"
      description: "If the time runs out, the state is waiting: ask again. 404 if the id is unknown, cancelled or purged."
      x-permission: outbox:event:view
      x-scoped: true
      parameters:
        - {$ref: '#/components/parameters/Id'}
        - {$ref: '#/components/parameters/WaitSubscriber'}
        - {$ref: '#/components/parameters/WaitSeconds'}
      responses:
        '200':
          description: "What has become of the event"
          content: {application/json: {schema: {$ref: '#/components/schemas/WaitResult'}}}
        '401': {$ref: '#/components/responses/Problem'}
        '403': {$ref: '#/components/responses/Problem'}
        '422': {$ref: '#/components/responses/Problem'}
        '503': {$ref: '#/components/responses/Problem'}
        '404': {$ref: '#/components/responses/Problem'}
  /api/v1/admin/outbox/events/{id}/fail:
    post:
      operationId: failEvent
      tags: [events]
      summary: "Mark it failed; counts like a failure of its handler"
      x-permission: outbox:event:update
      x-scoped: true
      parameters:
        - {$ref: '#/components/parameters/Id'}
        - {$ref: '#/components/parameters/IfMatch'}
        - {$ref: '#/components/parameters/IdempotencyKeyHeader'}
      requestBody:
        required: false
        content: {application/json: {schema: {$ref: '#/components/schemas/FailAction'}}}
      responses:
        '200':
          description: "The record afterwards"
          headers: {ETag: {$ref: '#/components/headers/ETag'}}
          content: {application/json: {schema: {$ref: '#/components/schemas/EventDetail'}}}
        '401': {$ref: '#/components/responses/Problem'}
        '403': {$ref: '#/components/responses/Problem'}
        '422': {$ref: '#/components/responses/Problem'}
        '503': {$ref: '#/components/responses/Problem'}
        '404': {$ref: '#/components/responses/Problem'}
        '409': {$ref: '#/components/responses/Problem'}
        '412': {$ref: '#/components/responses/Problem'}
        '413': {$ref: '#/components/responses/Problem'}
        '415': {$ref: '#/components/responses/Problem'}
  /api/v1/admin/outbox/events/{id}/dispatch:
    post:
      operationId: dispatchEvent
      tags: [events]
      summary: "Mark it as handled"
      x-permission: outbox:event:update
      x-scoped: true
      parameters:
        - {$ref: '#/components/parameters/Id'}
        - {$ref: '#/components/parameters/IfMatch'}
        - {$ref: '#/components/parameters/IdempotencyKeyHeader'}
      requestBody:
        required: false
        content: {application/json: {schema: {$ref: '#/components/schemas/Action'}}}
      responses:
        '200':
          description: "The record afterwards"
          headers: {ETag: {$ref: '#/components/headers/ETag'}}
          content: {application/json: {schema: {$ref: '#/components/schemas/EventDetail'}}}
        '401': {$ref: '#/components/responses/Problem'}
        '403': {$ref: '#/components/responses/Problem'}
        '422': {$ref: '#/components/responses/Problem'}
        '503': {$ref: '#/components/responses/Problem'}
        '404': {$ref: '#/components/responses/Problem'}
        '409': {$ref: '#/components/responses/Problem'}
        '412': {$ref: '#/components/responses/Problem'}
        '413': {$ref: '#/components/responses/Problem'}
        '415': {$ref: '#/components/responses/Problem'}
  /api/v1/admin/outbox/events/{id}/replay:
    post:
      operationId: replayEvent
      tags: [events]
      summary: "Replay a failed or skipped event"
      x-permission: outbox:event:replay
      x-scoped: true
      parameters:
        - {$ref: '#/components/parameters/Id'}
        - {$ref: '#/components/parameters/IfMatch'}
        - {$ref: '#/components/parameters/IdempotencyKeyHeader'}
      requestBody:
        required: false
        content: {application/json: {schema: {$ref: '#/components/schemas/ReplayAction'}}}
      responses:
        '200':
          description: "The record afterwards"
          headers: {ETag: {$ref: '#/components/headers/ETag'}}
          content: {application/json: {schema: {$ref: '#/components/schemas/EventDetail'}}}
        '401': {$ref: '#/components/responses/Problem'}
        '403': {$ref: '#/components/responses/Problem'}
        '422': {$ref: '#/components/responses/Problem'}
        '503': {$ref: '#/components/responses/Problem'}
        '404': {$ref: '#/components/responses/Problem'}
        '409': {$ref: '#/components/responses/Problem'}
        '412': {$ref: '#/components/responses/Problem'}
        '413': {$ref: '#/components/responses/Problem'}
        '415': {$ref: '#/components/responses/Problem'}
  /api/v1/admin/outbox/events/{id}/replace:
    post:
      operationId: replaceEvent
      tags: [events]
      summary: "Edit and replay: skip a failed or skipped event, and write an edited copy"
      description: >-
        Also needs outbox:event:skip. The copy keeps the original's consumer, type, aggregate, headers and trace id. An event is replaced at
        most once, and cannot be replayed afterwards. After a 5xx repeat the request: an original without its copy becomes exhausted.
        If the event is a subscriber's copy, the log keeps the first payload, and a rebuild delivers that one.
      x-permission: outbox:event:create
      parameters:
        - {$ref: '#/components/parameters/Id'}
        - {$ref: '#/components/parameters/IfMatch'}
        - {$ref: '#/components/parameters/IdempotencyKeyHeader'}
      requestBody:
        required: true
        content: {application/json: {schema: {$ref: '#/components/schemas/EventEdit'}}}
      responses:
        '201':
          description: "The replacement"
          headers: {ETag: {$ref: '#/components/headers/ETag'}}
          content: {application/json: {schema: {$ref: '#/components/schemas/EventDetail'}}}
        '401': {$ref: '#/components/responses/Problem'}
        '403': {$ref: '#/components/responses/Problem'}
        '422': {$ref: '#/components/responses/Problem'}
        '503': {$ref: '#/components/responses/Problem'}
        '404': {$ref: '#/components/responses/Problem'}
        '409': {$ref: '#/components/responses/Problem'}
        '412': {$ref: '#/components/responses/Problem'}
        '413': {$ref: '#/components/responses/Problem'}
        '415': {$ref: '#/components/responses/Problem'}
  /api/v1/admin/outbox/events/{id}/skip:
    post:
      operationId: skipEvent
      tags: [events]
      summary: "Skip it; a handled event cannot be skipped"
      x-permission: outbox:event:skip
      x-scoped: true
      parameters:
        - {$ref: '#/components/parameters/Id'}
        - {$ref: '#/components/parameters/IfMatch'}
        - {$ref: '#/components/parameters/IdempotencyKeyHeader'}
      requestBody:
        required: false
        content: {application/json: {schema: {$ref: '#/components/schemas/Action'}}}
      responses:
        '200':
          description: "The record afterwards"
          headers: {ETag: {$ref: '#/components/headers/ETag'}}
          content: {application/json: {schema: {$ref: '#/components/schemas/EventDetail'}}}
        '401': {$ref: '#/components/responses/Problem'}
        '403': {$ref: '#/components/responses/Problem'}
        '422': {$ref: '#/components/responses/Problem'}
        '503': {$ref: '#/components/responses/Problem'}
        '404': {$ref: '#/components/responses/Problem'}
        '409': {$ref: '#/components/responses/Problem'}
        '412': {$ref: '#/components/responses/Problem'}
        '413': {$ref: '#/components/responses/Problem'}
        '415': {$ref: '#/components/responses/Problem'}
  /api/v1/admin/outbox/events/{id}/cancel:
    post:
      operationId: cancelRun
      tags: [events]
      summary: "End its running handler's context, and run it again"
      description: >-
        The run costs no attempt, and an ordered event keeps its place. The request waits up to ten seconds for the handler to return.
        It is refused for batches and webhooks. The event may be of any outbox.
      x-permission: outbox:event:skip
      x-scoped: true
      parameters:
        - {$ref: '#/components/parameters/Id'}
        - {$ref: '#/components/parameters/IdempotencyKeyHeader'}
      requestBody:
        required: false
        content: {application/json: {schema: {$ref: '#/components/schemas/CancelAction'}}}
      responses:
        '200':
          description: "What the handler did"
          content: {application/json: {schema: {$ref: '#/components/schemas/CancelledRun'}}}
        '401': {$ref: '#/components/responses/Problem'}
        '403': {$ref: '#/components/responses/Problem'}
        '422': {$ref: '#/components/responses/Problem'}
        '503': {$ref: '#/components/responses/Problem'}
        '404': {$ref: '#/components/responses/Problem'}
        '409': {$ref: '#/components/responses/Problem'}
        '413': {$ref: '#/components/responses/Problem'}
        '415': {$ref: '#/components/responses/Problem'}
  /api/v1/admin/outbox/events/{id}/cancel-and-skip:
    post:
      operationId: cancelRunAndSkip
      tags: [events]
      summary: "Skip it, and end its running handler's context"
      description: >-
        As cancelRun, but the event is skipped first, unless it is skipped already. A refusal skips nothing.
      x-permission: outbox:event:skip
      x-scoped: true
      parameters:
        - {$ref: '#/components/parameters/Id'}
        - {$ref: '#/components/parameters/IdempotencyKeyHeader'}
      requestBody:
        required: false
        content: {application/json: {schema: {$ref: '#/components/schemas/CancelAction'}}}
      responses:
        '200':
          description: "What the handler did"
          content: {application/json: {schema: {$ref: '#/components/schemas/CancelledRun'}}}
        '401': {$ref: '#/components/responses/Problem'}
        '403': {$ref: '#/components/responses/Problem'}
        '422': {$ref: '#/components/responses/Problem'}
        '503': {$ref: '#/components/responses/Problem'}
        '404': {$ref: '#/components/responses/Problem'}
        '409': {$ref: '#/components/responses/Problem'}
        '413': {$ref: '#/components/responses/Problem'}
        '415': {$ref: '#/components/responses/Problem'}
  /api/v1/admin/outbox/compensation-commands:
    get:
      operationId: listCommands
      tags: [commands]
      summary: "A page of commands, newest first, without payloads"
      x-permission: outbox:compensation-command:view
      parameters:
        - {$ref: '#/components/parameters/Limit'}
        - {$ref: '#/components/parameters/Cursor'}
        - {$ref: '#/components/parameters/StatusOfCommand'}
        - {$ref: '#/components/parameters/Consumer'}
        - {$ref: '#/components/parameters/CommandType'}
        - {$ref: '#/components/parameters/AggregateType'}
        - {$ref: '#/components/parameters/AggregateId'}
        - {$ref: '#/components/parameters/IdempotencyKey'}
        - {$ref: '#/components/parameters/TraceId'}
        - {$ref: '#/components/parameters/CreatedFrom'}
        - {$ref: '#/components/parameters/CreatedTo'}
      responses:
        '200':
          description: "The page"
          content: {application/json: {schema: {$ref: '#/components/schemas/CommandPage'}}}
        '401': {$ref: '#/components/responses/Problem'}
        '403': {$ref: '#/components/responses/Problem'}
        '422': {$ref: '#/components/responses/Problem'}
        '503': {$ref: '#/components/responses/Problem'}
    post:
      operationId: enqueueCommand
      tags: [commands]
      summary: "Enqueue; a repeat returns what exists, and the key of another action gets 409"
      x-permission: outbox:compensation-command:create
      parameters:
        - {$ref: '#/components/parameters/IdempotencyKeyHeader'}
      requestBody:
        required: true
        content: {application/json: {schema: {$ref: '#/components/schemas/CommandNew'}}}
      responses:
        '201':
          description: "It was created"
          headers: {ETag: {$ref: '#/components/headers/ETag'}}
          content: {application/json: {schema: {$ref: '#/components/schemas/CommandEnqueued'}}}
        '200':
          description: "It existed already"
          headers: {ETag: {$ref: '#/components/headers/ETag'}}
          content: {application/json: {schema: {$ref: '#/components/schemas/CommandEnqueued'}}}
        '401': {$ref: '#/components/responses/Problem'}
        '403': {$ref: '#/components/responses/Problem'}
        '422': {$ref: '#/components/responses/Problem'}
        '503': {$ref: '#/components/responses/Problem'}
        '409': {$ref: '#/components/responses/Problem'}
        '413': {$ref: '#/components/responses/Problem'}
        '415': {$ref: '#/components/responses/Problem'}
  /api/v1/admin/outbox/compensation-commands/failure-summary:
    get:
      operationId: summarizeCommands
      tags: [commands]
      summary: "Failed and skipped ones in groups"
      x-permission: outbox:compensation-command:view
      parameters:
        - {$ref: '#/components/parameters/Consumer'}
        - {$ref: '#/components/parameters/CommandType'}
        - {$ref: '#/components/parameters/AggregateType'}
      responses:
        '200':
          description: "The groups"
          content: {application/json: {schema: {$ref: '#/components/schemas/CommandSummary'}}}
        '401': {$ref: '#/components/responses/Problem'}
        '403': {$ref: '#/components/responses/Problem'}
        '422': {$ref: '#/components/responses/Problem'}
        '503': {$ref: '#/components/responses/Problem'}
  /api/v1/admin/outbox/compensation-commands/replay-batch:
    post:
      operationId: replayCommands
      tags: [commands]
      summary: "Replay many, by ids or filter; a job does it"
      x-permission: outbox:compensation-command:replay
      parameters:
        - {$ref: '#/components/parameters/IdempotencyKeyHeader'}
      requestBody:
        required: true
        content: {application/json: {schema: {$ref: '#/components/schemas/CommandReplayBatch'}}}
      responses:
        '200':
          description: "With dryRun: what would be replayed; nothing was done"
          content: {application/json: {schema: {$ref: '#/components/schemas/BatchPreview'}}}
        '202':
          description: "The set is fixed and the job is at work; its address is in Location"
          content: {application/json: {schema: {$ref: '#/components/schemas/Job'}}}
        '401': {$ref: '#/components/responses/Problem'}
        '403': {$ref: '#/components/responses/Problem'}
        '422': {$ref: '#/components/responses/Problem'}
        '503': {$ref: '#/components/responses/Problem'}
        '413': {$ref: '#/components/responses/Problem'}
        '415': {$ref: '#/components/responses/Problem'}
        '409': {$ref: '#/components/responses/Problem'}
  /api/v1/admin/outbox/compensation-commands/skip-batch:
    post:
      operationId: skipCommands
      tags: [commands]
      summary: "Make many unnecessary, by ids, filter or preview; a job does it"
      x-permission: outbox:compensation-command:skip
      parameters:
        - {$ref: '#/components/parameters/IdempotencyKeyHeader'}
      requestBody:
        required: true
        content: {application/json: {schema: {$ref: '#/components/schemas/CommandBatch'}}}
      responses:
        '200':
          description: "With dryRun: what would happen; nothing was done"
          content: {application/json: {schema: {$ref: '#/components/schemas/BatchPreview'}}}
        '202':
          description: "The set is fixed and the job is at work; its address is in Location"
          content: {application/json: {schema: {$ref: '#/components/schemas/Job'}}}
        '401': {$ref: '#/components/responses/Problem'}
        '403': {$ref: '#/components/responses/Problem'}
        '422': {$ref: '#/components/responses/Problem'}
        '503': {$ref: '#/components/responses/Problem'}
        '413': {$ref: '#/components/responses/Problem'}
        '415': {$ref: '#/components/responses/Problem'}
        '409': {$ref: '#/components/responses/Problem'}
  /api/v1/admin/outbox/compensation-commands/fail-batch:
    post:
      operationId: failCommands
      tags: [commands]
      summary: "Mark many failed; a job does it"
      x-permission: outbox:compensation-command:update
      parameters:
        - {$ref: '#/components/parameters/IdempotencyKeyHeader'}
      requestBody:
        required: true
        content: {application/json: {schema: {$ref: '#/components/schemas/CommandFailBatch'}}}
      responses:
        '200':
          description: "With dryRun: what would happen; nothing was done"
          content: {application/json: {schema: {$ref: '#/components/schemas/BatchPreview'}}}
        '202':
          description: "The set is fixed and the job is at work; its address is in Location"
          content: {application/json: {schema: {$ref: '#/components/schemas/Job'}}}
        '401': {$ref: '#/components/responses/Problem'}
        '403': {$ref: '#/components/responses/Problem'}
        '422': {$ref: '#/components/responses/Problem'}
        '503': {$ref: '#/components/responses/Problem'}
        '413': {$ref: '#/components/responses/Problem'}
        '415': {$ref: '#/components/responses/Problem'}
        '409': {$ref: '#/components/responses/Problem'}
  /api/v1/admin/outbox/compensation-commands/succeed-batch:
    post:
      operationId: succeedCommands
      tags: [commands]
      summary: "Mark many done; a job does it"
      x-permission: outbox:compensation-command:update
      parameters:
        - {$ref: '#/components/parameters/IdempotencyKeyHeader'}
      requestBody:
        required: true
        content: {application/json: {schema: {$ref: '#/components/schemas/CommandBatch'}}}
      responses:
        '200':
          description: "With dryRun: what would happen; nothing was done"
          content: {application/json: {schema: {$ref: '#/components/schemas/BatchPreview'}}}
        '202':
          description: "The set is fixed and the job is at work; its address is in Location"
          content: {application/json: {schema: {$ref: '#/components/schemas/Job'}}}
        '401': {$ref: '#/components/responses/Problem'}
        '403': {$ref: '#/components/responses/Problem'}
        '422': {$ref: '#/components/responses/Problem'}
        '503': {$ref: '#/components/responses/Problem'}
        '413': {$ref: '#/components/responses/Problem'}
        '415': {$ref: '#/components/responses/Problem'}
        '409': {$ref: '#/components/responses/Problem'}
  /api/v1/admin/outbox/compensation-commands/{id}:
    get:
      operationId: getCommand
      tags: [commands]
      summary: "One, whole, with attempts and what is known about its failures"
      x-permission: outbox:compensation-command:view
      parameters:
        - {$ref: '#/components/parameters/Id'}
      responses:
        '200':
          description: "The record"
          headers: {ETag: {$ref: '#/components/headers/ETag'}}
          content: {application/json: {schema: {$ref: '#/components/schemas/CommandDetail'}}}
        '401': {$ref: '#/components/responses/Problem'}
        '403': {$ref: '#/components/responses/Problem'}
        '422': {$ref: '#/components/responses/Problem'}
        '503': {$ref: '#/components/responses/Problem'}
        '404': {$ref: '#/components/responses/Problem'}
  /api/v1/admin/outbox/compensation-commands/{id}/running:
    post:
      operationId: runCommand
      tags: [commands]
      summary: "Mark it running: somebody does it by hand"
      x-permission: outbox:compensation-command:update
      parameters:
        - {$ref: '#/components/parameters/Id'}
        - {$ref: '#/components/parameters/IfMatch'}
        - {$ref: '#/components/parameters/IdempotencyKeyHeader'}
      requestBody:
        required: false
        content: {application/json: {schema: {$ref: '#/components/schemas/Action'}}}
      responses:
        '200':
          description: "The record afterwards"
          headers: {ETag: {$ref: '#/components/headers/ETag'}}
          content: {application/json: {schema: {$ref: '#/components/schemas/CommandDetail'}}}
        '401': {$ref: '#/components/responses/Problem'}
        '403': {$ref: '#/components/responses/Problem'}
        '422': {$ref: '#/components/responses/Problem'}
        '503': {$ref: '#/components/responses/Problem'}
        '404': {$ref: '#/components/responses/Problem'}
        '409': {$ref: '#/components/responses/Problem'}
        '412': {$ref: '#/components/responses/Problem'}
        '413': {$ref: '#/components/responses/Problem'}
        '415': {$ref: '#/components/responses/Problem'}
  /api/v1/admin/outbox/compensation-commands/{id}/succeed:
    post:
      operationId: succeedCommand
      tags: [commands]
      summary: "Mark it succeeded; a skipped command cannot be"
      x-permission: outbox:compensation-command:update
      parameters:
        - {$ref: '#/components/parameters/Id'}
        - {$ref: '#/components/parameters/IfMatch'}
        - {$ref: '#/components/parameters/IdempotencyKeyHeader'}
      requestBody:
        required: false
        content: {application/json: {schema: {$ref: '#/components/schemas/Action'}}}
      responses:
        '200':
          description: "The record afterwards"
          headers: {ETag: {$ref: '#/components/headers/ETag'}}
          content: {application/json: {schema: {$ref: '#/components/schemas/CommandDetail'}}}
        '401': {$ref: '#/components/responses/Problem'}
        '403': {$ref: '#/components/responses/Problem'}
        '422': {$ref: '#/components/responses/Problem'}
        '503': {$ref: '#/components/responses/Problem'}
        '404': {$ref: '#/components/responses/Problem'}
        '409': {$ref: '#/components/responses/Problem'}
        '412': {$ref: '#/components/responses/Problem'}
        '413': {$ref: '#/components/responses/Problem'}
        '415': {$ref: '#/components/responses/Problem'}
  /api/v1/admin/outbox/compensation-commands/{id}/fail:
    post:
      operationId: failCommand
      tags: [commands]
      summary: "Mark it failed; counts like a failure of its handler"
      x-permission: outbox:compensation-command:update
      parameters:
        - {$ref: '#/components/parameters/Id'}
        - {$ref: '#/components/parameters/IfMatch'}
        - {$ref: '#/components/parameters/IdempotencyKeyHeader'}
      requestBody:
        required: false
        content: {application/json: {schema: {$ref: '#/components/schemas/FailAction'}}}
      responses:
        '200':
          description: "The record afterwards"
          headers: {ETag: {$ref: '#/components/headers/ETag'}}
          content: {application/json: {schema: {$ref: '#/components/schemas/CommandDetail'}}}
        '401': {$ref: '#/components/responses/Problem'}
        '403': {$ref: '#/components/responses/Problem'}
        '422': {$ref: '#/components/responses/Problem'}
        '503': {$ref: '#/components/responses/Problem'}
        '404': {$ref: '#/components/responses/Problem'}
        '409': {$ref: '#/components/responses/Problem'}
        '412': {$ref: '#/components/responses/Problem'}
        '413': {$ref: '#/components/responses/Problem'}
        '415': {$ref: '#/components/responses/Problem'}
  /api/v1/admin/outbox/compensation-commands/{id}/replay:
    post:
      operationId: replayCommand
      tags: [commands]
      summary: "Replay a failed or skipped command"
      x-permission: outbox:compensation-command:replay
      parameters:
        - {$ref: '#/components/parameters/Id'}
        - {$ref: '#/components/parameters/IfMatch'}
        - {$ref: '#/components/parameters/IdempotencyKeyHeader'}
      requestBody:
        required: false
        content: {application/json: {schema: {$ref: '#/components/schemas/ReplayAction'}}}
      responses:
        '200':
          description: "The record afterwards"
          headers: {ETag: {$ref: '#/components/headers/ETag'}}
          content: {application/json: {schema: {$ref: '#/components/schemas/CommandDetail'}}}
        '401': {$ref: '#/components/responses/Problem'}
        '403': {$ref: '#/components/responses/Problem'}
        '422': {$ref: '#/components/responses/Problem'}
        '503': {$ref: '#/components/responses/Problem'}
        '404': {$ref: '#/components/responses/Problem'}
        '409': {$ref: '#/components/responses/Problem'}
        '412': {$ref: '#/components/responses/Problem'}
        '413': {$ref: '#/components/responses/Problem'}
        '415': {$ref: '#/components/responses/Problem'}
  /api/v1/admin/outbox/compensation-commands/{id}/skip:
    post:
      operationId: skipCommand
      tags: [commands]
      summary: "Skip it; a succeeded or running command cannot be skipped"
      x-permission: outbox:compensation-command:skip
      parameters:
        - {$ref: '#/components/parameters/Id'}
        - {$ref: '#/components/parameters/IfMatch'}
        - {$ref: '#/components/parameters/IdempotencyKeyHeader'}
      requestBody:
        required: false
        content: {application/json: {schema: {$ref: '#/components/schemas/Action'}}}
      responses:
        '200':
          description: "The record afterwards"
          headers: {ETag: {$ref: '#/components/headers/ETag'}}
          content: {application/json: {schema: {$ref: '#/components/schemas/CommandDetail'}}}
        '401': {$ref: '#/components/responses/Problem'}
        '403': {$ref: '#/components/responses/Problem'}
        '422': {$ref: '#/components/responses/Problem'}
        '503': {$ref: '#/components/responses/Problem'}
        '404': {$ref: '#/components/responses/Problem'}
        '409': {$ref: '#/components/responses/Problem'}
        '412': {$ref: '#/components/responses/Problem'}
        '413': {$ref: '#/components/responses/Problem'}
        '415': {$ref: '#/components/responses/Problem'}
  /api/v1/admin/outbox/published-events:
    get:
      operationId: listPublishedEvents
      tags: [events]
      summary: "A page of this outbox's published events, newest first, without payloads"
      description: >-
        Filters must all match, and aggregateType needs aggregateId. from and to compare with numberedAt, or with createdAt until the event is numbered.
        Each event lists up to 20 subscribers. A page is shorter if its events have many subscribers.
      x-permission: outbox:event:view
      parameters:
        - {$ref: '#/components/parameters/Limit'}
        - {$ref: '#/components/parameters/Cursor'}
        - {$ref: '#/components/parameters/EventType'}
        - {$ref: '#/components/parameters/AggregateType'}
        - {$ref: '#/components/parameters/AggregateId'}
        - {$ref: '#/components/parameters/IdempotencyKey'}
        - {$ref: '#/components/parameters/TraceId'}
        - {$ref: '#/components/parameters/EventTenant'}
        - {$ref: '#/components/parameters/PayloadText'}
        - {$ref: '#/components/parameters/AuditFrom'}
        - {$ref: '#/components/parameters/AuditTo'}
      responses:
        '200':
          description: "The page"
          content: {application/json: {schema: {$ref: '#/components/schemas/PublishedEventPage'}}}
        '401': {$ref: '#/components/responses/Problem'}
        '403': {$ref: '#/components/responses/Problem'}
        '422': {$ref: '#/components/responses/Problem'}
        '503': {$ref: '#/components/responses/Problem'}
  /api/v1/admin/outbox/published-events/{id}:
    get:
      operationId: getPublishedEvent
      tags: [events]
      summary: "One published event, with its payload and the status of up to 2,000 subscribers"
      x-permission: outbox:event:view
      parameters:
        - {$ref: '#/components/parameters/Id'}
      responses:
        '200':
          description: "The event"
          content: {application/json: {schema: {$ref: '#/components/schemas/PublishedEvent'}}}
        '401': {$ref: '#/components/responses/Problem'}
        '403': {$ref: '#/components/responses/Problem'}
        '422': {$ref: '#/components/responses/Problem'}
        '503': {$ref: '#/components/responses/Problem'}
        '404': {$ref: '#/components/responses/Problem'}
  /api/v1/admin/outbox/scheduled-events:
    get:
      operationId: listScheduledEvents
      tags: [events]
      summary: "A page of the events that wait for their notBefore, the earliest first"
      x-permission: outbox:event:view
      x-scoped: true
      parameters:
        - {$ref: '#/components/parameters/Limit'}
        - {$ref: '#/components/parameters/Cursor'}
        - {$ref: '#/components/parameters/Consumer'}
        - {$ref: '#/components/parameters/EventType'}
        - {$ref: '#/components/parameters/AggregateId'}
        - {$ref: '#/components/parameters/IdempotencyKey'}
        - {$ref: '#/components/parameters/EventTenant'}
        - {$ref: '#/components/parameters/ScheduledId'}
        - {$ref: '#/components/parameters/WithoutFlows'}
      responses:
        '200':
          description: "The page"
          content: {application/json: {schema: {$ref: '#/components/schemas/EventPage'}}}
        '401': {$ref: '#/components/responses/Problem'}
        '403': {$ref: '#/components/responses/Problem'}
        '422': {$ref: '#/components/responses/Problem'}
        '503': {$ref: '#/components/responses/Problem'}
  /api/v1/admin/outbox/scheduled-events/{id}/move:
    post:
      operationId: moveScheduledEvent
      tags: [events]
      summary: "Give a scheduled event another time; 404 once it is in the outbox"
      x-permission: outbox:event:replay
      x-scoped: true
      parameters:
        - {$ref: '#/components/parameters/Id'}
        - {$ref: '#/components/parameters/IdempotencyKeyHeader'}
      requestBody:
        required: true
        content: {application/json: {schema: {$ref: '#/components/schemas/MoveAction'}}}
      responses:
        '200':
          description: "The event afterwards"
          content: {application/json: {schema: {$ref: '#/components/schemas/Event'}}}
        '401': {$ref: '#/components/responses/Problem'}
        '403': {$ref: '#/components/responses/Problem'}
        '422': {$ref: '#/components/responses/Problem'}
        '503': {$ref: '#/components/responses/Problem'}
        '404': {$ref: '#/components/responses/Problem'}
        '409': {$ref: '#/components/responses/Problem'}
        '413': {$ref: '#/components/responses/Problem'}
        '415': {$ref: '#/components/responses/Problem'}
  /api/v1/admin/outbox/scheduled-events/{id}/cancel:
    post:
      operationId: cancelScheduledEvent
      tags: [events]
      summary: "Delete a scheduled event; 404 once it is in the outbox"
      x-permission: outbox:event:skip
      x-scoped: true
      parameters:
        - {$ref: '#/components/parameters/Id'}
        - {$ref: '#/components/parameters/IdempotencyKeyHeader'}
      requestBody:
        required: false
        content: {application/json: {schema: {$ref: '#/components/schemas/Action'}}}
      responses:
        '200':
          description: "The deleted event"
          content: {application/json: {schema: {$ref: '#/components/schemas/Event'}}}
        '401': {$ref: '#/components/responses/Problem'}
        '403': {$ref: '#/components/responses/Problem'}
        '422': {$ref: '#/components/responses/Problem'}
        '503': {$ref: '#/components/responses/Problem'}
        '404': {$ref: '#/components/responses/Problem'}
        '409': {$ref: '#/components/responses/Problem'}
        '413': {$ref: '#/components/responses/Problem'}
        '415': {$ref: '#/components/responses/Problem'}
  /api/v1/admin/outbox/recurring-events:
    get:
      operationId: listRecurringEvents
      tags: [events]
      summary: "A page of the recurring events, by name"
      x-permission: outbox:event:view
      parameters:
        - {$ref: '#/components/parameters/Limit'}
        - {$ref: '#/components/parameters/Cursor'}
      responses:
        '200':
          description: "The page"
          content: {application/json: {schema: {$ref: '#/components/schemas/RecurringEventPage'}}}
        '401': {$ref: '#/components/responses/Problem'}
        '403': {$ref: '#/components/responses/Problem'}
        '422': {$ref: '#/components/responses/Problem'}
        '503': {$ref: '#/components/responses/Problem'}
  /api/v1/admin/outbox/recurring-events/{id}:
    get:
      operationId: getRecurringEvent
      tags: [events]
      summary: "One recurring event; its id is its name"
      x-permission: outbox:event:view
      parameters:
        - {$ref: '#/components/parameters/Id'}
      responses:
        '200':
          description: "The recurring event"
          content: {application/json: {schema: {$ref: '#/components/schemas/RecurringEvent'}}}
        '401': {$ref: '#/components/responses/Problem'}
        '403': {$ref: '#/components/responses/Problem'}
        '422': {$ref: '#/components/responses/Problem'}
        '503': {$ref: '#/components/responses/Problem'}
        '404': {$ref: '#/components/responses/Problem'}
  /api/v1/admin/outbox/recurring-events/{id}/pause:
    post:
      operationId: pauseRecurringEvent
      tags: [events]
      summary: "Stop its occurrences"
      x-permission: outbox:event:skip
      parameters:
        - {$ref: '#/components/parameters/Id'}
        - {$ref: '#/components/parameters/IdempotencyKeyHeader'}
      requestBody:
        required: false
        content: {application/json: {schema: {$ref: '#/components/schemas/Action'}}}
      responses:
        '200':
          description: "The recurring event afterwards"
          content: {application/json: {schema: {$ref: '#/components/schemas/RecurringEvent'}}}
        '401': {$ref: '#/components/responses/Problem'}
        '403': {$ref: '#/components/responses/Problem'}
        '422': {$ref: '#/components/responses/Problem'}
        '503': {$ref: '#/components/responses/Problem'}
        '404': {$ref: '#/components/responses/Problem'}
        '409': {$ref: '#/components/responses/Problem'}
        '413': {$ref: '#/components/responses/Problem'}
        '415': {$ref: '#/components/responses/Problem'}
  /api/v1/admin/outbox/recurring-events/{id}/resume:
    post:
      operationId: resumeRecurringEvent
      tags: [events]
      summary: "Continue with its next time from now on"
      x-permission: outbox:event:replay
      parameters:
        - {$ref: '#/components/parameters/Id'}
        - {$ref: '#/components/parameters/IdempotencyKeyHeader'}
      requestBody:
        required: false
        content: {application/json: {schema: {$ref: '#/components/schemas/Action'}}}
      responses:
        '200':
          description: "The recurring event afterwards"
          content: {application/json: {schema: {$ref: '#/components/schemas/RecurringEvent'}}}
        '401': {$ref: '#/components/responses/Problem'}
        '403': {$ref: '#/components/responses/Problem'}
        '422': {$ref: '#/components/responses/Problem'}
        '503': {$ref: '#/components/responses/Problem'}
        '404': {$ref: '#/components/responses/Problem'}
        '409': {$ref: '#/components/responses/Problem'}
        '413': {$ref: '#/components/responses/Problem'}
        '415': {$ref: '#/components/responses/Problem'}
  /api/v1/admin/outbox/recurring-events/{id}/run:
    post:
      operationId: runRecurringEvent
      tags: [events]
      summary: "Make an extra event now"
      x-permission: outbox:event:replay
      parameters:
        - {$ref: '#/components/parameters/Id'}
        - {$ref: '#/components/parameters/IdempotencyKeyHeader'}
      requestBody:
        required: false
        content: {application/json: {schema: {$ref: '#/components/schemas/Action'}}}
      responses:
        '200':
          description: "The recurring event afterwards"
          content: {application/json: {schema: {$ref: '#/components/schemas/RecurringEvent'}}}
        '401': {$ref: '#/components/responses/Problem'}
        '403': {$ref: '#/components/responses/Problem'}
        '422': {$ref: '#/components/responses/Problem'}
        '503': {$ref: '#/components/responses/Problem'}
        '404': {$ref: '#/components/responses/Problem'}
        '409': {$ref: '#/components/responses/Problem'}
        '413': {$ref: '#/components/responses/Problem'}
        '415': {$ref: '#/components/responses/Problem'}
  /api/v1/admin/outbox/recurring-events/{id}/remove:
    post:
      operationId: removeRecurringEvent
      tags: [events]
      summary: "Delete it; 409 while a running process declares it"
      x-permission: outbox:event:skip
      parameters:
        - {$ref: '#/components/parameters/Id'}
        - {$ref: '#/components/parameters/IdempotencyKeyHeader'}
      requestBody:
        required: false
        content: {application/json: {schema: {$ref: '#/components/schemas/Action'}}}
      responses:
        '200':
          description: "The recurring event afterwards"
          content: {application/json: {schema: {$ref: '#/components/schemas/RecurringEvent'}}}
        '401': {$ref: '#/components/responses/Problem'}
        '403': {$ref: '#/components/responses/Problem'}
        '422': {$ref: '#/components/responses/Problem'}
        '503': {$ref: '#/components/responses/Problem'}
        '404': {$ref: '#/components/responses/Problem'}
        '409': {$ref: '#/components/responses/Problem'}
        '413': {$ref: '#/components/responses/Problem'}
        '415': {$ref: '#/components/responses/Problem'}
  /api/v1/admin/outbox/sagas:
    get:
      operationId: listSagas
      tags: [sagas]
      summary: "A page of sagas, those that began last first"
      x-permission: outbox:saga:view
      parameters:
        - {$ref: '#/components/parameters/Limit'}
        - {$ref: '#/components/parameters/Cursor'}
        - {$ref: '#/components/parameters/OutcomeOfSaga'}
        - {$ref: '#/components/parameters/SagaName'}
        - {$ref: '#/components/parameters/TraceId'}
        - {$ref: '#/components/parameters/CreatedFrom'}
        - {$ref: '#/components/parameters/CreatedTo'}
      responses:
        '200':
          description: "The page"
          content: {application/json: {schema: {$ref: '#/components/schemas/SagaPage'}}}
        '401': {$ref: '#/components/responses/Problem'}
        '403': {$ref: '#/components/responses/Problem'}
        '422': {$ref: '#/components/responses/Problem'}
        '503': {$ref: '#/components/responses/Problem'}
  /api/v1/admin/outbox/sagas/{id}:
    get:
      operationId: getSaga
      tags: [sagas]
      summary: "One, with its steps in their order; requests and results are the business's own and not shown"
      x-permission: outbox:saga:view
      parameters:
        - {$ref: '#/components/parameters/Id'}
      responses:
        '200':
          description: "The saga"
          headers: {ETag: {$ref: '#/components/headers/ETag'}}
          content: {application/json: {schema: {$ref: '#/components/schemas/SagaDetail'}}}
        '401': {$ref: '#/components/responses/Problem'}
        '403': {$ref: '#/components/responses/Problem'}
        '422': {$ref: '#/components/responses/Problem'}
        '503': {$ref: '#/components/responses/Problem'}
        '404': {$ref: '#/components/responses/Problem'}
  /api/v1/admin/outbox/sagas/{id}/replay:
    post:
      operationId: replaySaga
      tags: [sagas]
      summary: "Have a dead saga compensated again, with five new passes, or one that waits for its next pass at once"
      x-permission: outbox:saga:replay
      parameters:
        - {$ref: '#/components/parameters/Id'}
        - {$ref: '#/components/parameters/IfMatch'}
        - {$ref: '#/components/parameters/IdempotencyKeyHeader'}
      requestBody:
        required: false
        content: {application/json: {schema: {$ref: '#/components/schemas/Action'}}}
      responses:
        '200':
          description: "The saga afterwards"
          headers: {ETag: {$ref: '#/components/headers/ETag'}}
          content: {application/json: {schema: {$ref: '#/components/schemas/SagaDetail'}}}
        '401': {$ref: '#/components/responses/Problem'}
        '403': {$ref: '#/components/responses/Problem'}
        '422': {$ref: '#/components/responses/Problem'}
        '503': {$ref: '#/components/responses/Problem'}
        '404': {$ref: '#/components/responses/Problem'}
        '409': {$ref: '#/components/responses/Problem'}
        '412': {$ref: '#/components/responses/Problem'}
        '413': {$ref: '#/components/responses/Problem'}
        '415': {$ref: '#/components/responses/Problem'}
  /api/v1/admin/outbox/sagas/{id}/skip-step:
    post:
      operationId: skipSagaStep
      tags: [sagas]
      summary: "Say that nothing is to be undone of a step any more; without another open step the saga is compensated"
      x-permission: outbox:saga:skip
      parameters:
        - {$ref: '#/components/parameters/Id'}
        - {$ref: '#/components/parameters/IfMatch'}
        - {$ref: '#/components/parameters/IdempotencyKeyHeader'}
      requestBody:
        required: true
        content: {application/json: {schema: {$ref: '#/components/schemas/SagaSkipStep'}}}
      responses:
        '200':
          description: "The saga afterwards"
          headers: {ETag: {$ref: '#/components/headers/ETag'}}
          content: {application/json: {schema: {$ref: '#/components/schemas/SagaDetail'}}}
        '401': {$ref: '#/components/responses/Problem'}
        '403': {$ref: '#/components/responses/Problem'}
        '422': {$ref: '#/components/responses/Problem'}
        '503': {$ref: '#/components/responses/Problem'}
        '404': {$ref: '#/components/responses/Problem'}
        '409': {$ref: '#/components/responses/Problem'}
        '412': {$ref: '#/components/responses/Problem'}
        '413': {$ref: '#/components/responses/Problem'}
        '415': {$ref: '#/components/responses/Problem'}
  /api/v1/admin/outbox/flows:
    get:
      operationId: listFlows
      tags: [sagas]
      summary: "A page of flows, newest first. A flow is a saga that sends requests and waits for replies"
      x-permission: outbox:saga:view
      parameters:
        - {$ref: '#/components/parameters/Limit'}
        - {$ref: '#/components/parameters/Cursor'}
        - {$ref: '#/components/parameters/StateOfFlow'}
        - {$ref: '#/components/parameters/FlowWaiting'}
        - {$ref: '#/components/parameters/FlowName'}
        - {$ref: '#/components/parameters/AggregateId'}
        - {$ref: '#/components/parameters/TraceId'}
      responses:
        '200':
          description: "The page"
          content: {application/json: {schema: {$ref: '#/components/schemas/FlowPage'}}}
        '401': {$ref: '#/components/responses/Problem'}
        '403': {$ref: '#/components/responses/Problem'}
        '422': {$ref: '#/components/responses/Problem'}
        '503': {$ref: '#/components/responses/Problem'}
  /api/v1/admin/outbox/flows/{id}:
    get:
      operationId: getFlow
      tags: [sagas]
      summary: "A flow with its steps and history. Its data also needs the permission outbox:event:view"
      x-permission: outbox:saga:view
      parameters:
        - {$ref: '#/components/parameters/Id'}
      responses:
        '200':
          description: "The flow"
          headers: {ETag: {$ref: '#/components/headers/ETag'}}
          content: {application/json: {schema: {$ref: '#/components/schemas/FlowDetail'}}}
        '401': {$ref: '#/components/responses/Problem'}
        '403': {$ref: '#/components/responses/Problem'}
        '422': {$ref: '#/components/responses/Problem'}
        '503': {$ref: '#/components/responses/Problem'}
        '404': {$ref: '#/components/responses/Problem'}
  /api/v1/admin/outbox/flows/{id}/retry:
    post:
      operationId: retryFlow
      tags: [sagas]
      summary: "Send a flow's current request or undo again with a new deadline, or repeat the function that failed"
      x-permission: outbox:saga:replay
      parameters:
        - {$ref: '#/components/parameters/Id'}
        - {$ref: '#/components/parameters/IfMatch'}
        - {$ref: '#/components/parameters/IdempotencyKeyHeader'}
      requestBody:
        required: false
        content: {application/json: {schema: {$ref: '#/components/schemas/Action'}}}
      responses:
        '200':
          description: "The flow afterwards"
          headers: {ETag: {$ref: '#/components/headers/ETag'}}
          content: {application/json: {schema: {$ref: '#/components/schemas/FlowDetail'}}}
        '401': {$ref: '#/components/responses/Problem'}
        '403': {$ref: '#/components/responses/Problem'}
        '422': {$ref: '#/components/responses/Problem'}
        '503': {$ref: '#/components/responses/Problem'}
        '404': {$ref: '#/components/responses/Problem'}
        '409': {$ref: '#/components/responses/Problem'}
        '412': {$ref: '#/components/responses/Problem'}
        '413': {$ref: '#/components/responses/Problem'}
        '415': {$ref: '#/components/responses/Problem'}
  /api/v1/admin/outbox/flows/{id}/undo:
    post:
      operationId: undoFlow
      tags: [sagas]
      summary: "Undo the steps of an unfinished flow, the current one included"
      x-permission: outbox:saga:undo
      parameters:
        - {$ref: '#/components/parameters/Id'}
        - {$ref: '#/components/parameters/IfMatch'}
        - {$ref: '#/components/parameters/IdempotencyKeyHeader'}
      requestBody:
        required: true
        content: {application/json: {schema: {$ref: '#/components/schemas/FlowDecision'}}}
      responses:
        '200':
          description: "The flow afterwards"
          headers: {ETag: {$ref: '#/components/headers/ETag'}}
          content: {application/json: {schema: {$ref: '#/components/schemas/FlowDetail'}}}
        '401': {$ref: '#/components/responses/Problem'}
        '403': {$ref: '#/components/responses/Problem'}
        '422': {$ref: '#/components/responses/Problem'}
        '503': {$ref: '#/components/responses/Problem'}
        '404': {$ref: '#/components/responses/Problem'}
        '409': {$ref: '#/components/responses/Problem'}
        '412': {$ref: '#/components/responses/Problem'}
        '413': {$ref: '#/components/responses/Problem'}
        '415': {$ref: '#/components/responses/Problem'}
  /api/v1/admin/outbox/flows/{id}/skip-undo:
    post:
      operationId: skipFlowUndo
      tags: [sagas]
      summary: "Skip the undo of which a flow died, and undo the earlier steps"
      x-permission: outbox:saga:skip
      parameters:
        - {$ref: '#/components/parameters/Id'}
        - {$ref: '#/components/parameters/IfMatch'}
        - {$ref: '#/components/parameters/IdempotencyKeyHeader'}
      requestBody:
        required: true
        content: {application/json: {schema: {$ref: '#/components/schemas/FlowDecision'}}}
      responses:
        '200':
          description: "The flow afterwards"
          headers: {ETag: {$ref: '#/components/headers/ETag'}}
          content: {application/json: {schema: {$ref: '#/components/schemas/FlowDetail'}}}
        '401': {$ref: '#/components/responses/Problem'}
        '403': {$ref: '#/components/responses/Problem'}
        '422': {$ref: '#/components/responses/Problem'}
        '503': {$ref: '#/components/responses/Problem'}
        '404': {$ref: '#/components/responses/Problem'}
        '409': {$ref: '#/components/responses/Problem'}
        '412': {$ref: '#/components/responses/Problem'}
        '413': {$ref: '#/components/responses/Problem'}
        '415': {$ref: '#/components/responses/Problem'}
  /api/v1/admin/outbox/flows/{id}/resolve:
    post:
      operationId: resolveFlow
      tags: [sagas]
      summary: "Close a dead flow. Nothing more is sent, and neither Done nor Undone runs"
      x-permission: outbox:saga:skip
      parameters:
        - {$ref: '#/components/parameters/Id'}
        - {$ref: '#/components/parameters/IfMatch'}
        - {$ref: '#/components/parameters/IdempotencyKeyHeader'}
      requestBody:
        required: true
        content: {application/json: {schema: {$ref: '#/components/schemas/FlowDecision'}}}
      responses:
        '200':
          description: "The flow afterwards"
          headers: {ETag: {$ref: '#/components/headers/ETag'}}
          content: {application/json: {schema: {$ref: '#/components/schemas/FlowDetail'}}}
        '401': {$ref: '#/components/responses/Problem'}
        '403': {$ref: '#/components/responses/Problem'}
        '422': {$ref: '#/components/responses/Problem'}
        '503': {$ref: '#/components/responses/Problem'}
        '404': {$ref: '#/components/responses/Problem'}
        '409': {$ref: '#/components/responses/Problem'}
        '412': {$ref: '#/components/responses/Problem'}
        '413': {$ref: '#/components/responses/Problem'}
        '415': {$ref: '#/components/responses/Problem'}
  /api/v1/admin/outbox/dead-letters:
    get:
      operationId: listDeadLetters
      tags: [dead]
      summary: "A page of dead letters, newest first, without payloads"
      x-permission: outbox:dead-letter:view
      x-scoped: true
      parameters:
        - {$ref: '#/components/parameters/Limit'}
        - {$ref: '#/components/parameters/Cursor'}
        - {$ref: '#/components/parameters/SubscriptionName'}
        - {$ref: '#/components/parameters/Consumer'}
        - {$ref: '#/components/parameters/EventType'}
        - {$ref: '#/components/parameters/LetterSource'}
        - {$ref: '#/components/parameters/LetterFingerprints'}
        - {$ref: '#/components/parameters/LetterVariants'}
        - {$ref: '#/components/parameters/ErrorText'}
        - {$ref: '#/components/parameters/LatestLetters'}
      responses:
        '200':
          description: "The page"
          content: {application/json: {schema: {$ref: '#/components/schemas/DeadLetterPage'}}}
        '401': {$ref: '#/components/responses/Problem'}
        '403': {$ref: '#/components/responses/Problem'}
        '422': {$ref: '#/components/responses/Problem'}
        '503': {$ref: '#/components/responses/Problem'}
  /api/v1/admin/outbox/dead-letters/{seq}:
    get:
      operationId: getDeadLetter
      tags: [dead]
      summary: "One dead letter, whole"
      x-permission: outbox:dead-letter:view
      x-scoped: true
      parameters:
        - {$ref: '#/components/parameters/Seq'}
      responses:
        '200':
          description: "The dead letter"
          content: {application/json: {schema: {$ref: '#/components/schemas/DeadLetter'}}}
        '401': {$ref: '#/components/responses/Problem'}
        '403': {$ref: '#/components/responses/Problem'}
        '422': {$ref: '#/components/responses/Problem'}
        '503': {$ref: '#/components/responses/Problem'}
        '404': {$ref: '#/components/responses/Problem'}
  /api/v1/admin/outbox/dead-letters/{seq}/replay:
    post:
      operationId: replayDeadLetter
      tags: [dead]
      summary: "Replay it to its subscription; the copy goes once the stream has the event"
      x-permission: outbox:dead-letter:replay
      x-scoped: true
      parameters:
        - {$ref: '#/components/parameters/Seq'}
        - {$ref: '#/components/parameters/IdempotencyKeyHeader'}
      requestBody:
        required: false
        content: {application/json: {schema: {$ref: '#/components/schemas/ReplayAction'}}}
      responses:
        '200':
          description: "It was replayed"
          content: {application/json: {schema: {$ref: '#/components/schemas/Replayed'}}}
        '401': {$ref: '#/components/responses/Problem'}
        '403': {$ref: '#/components/responses/Problem'}
        '422': {$ref: '#/components/responses/Problem'}
        '503': {$ref: '#/components/responses/Problem'}
        '404': {$ref: '#/components/responses/Problem'}
        '409': {$ref: '#/components/responses/Problem'}
        '413': {$ref: '#/components/responses/Problem'}
        '415': {$ref: '#/components/responses/Problem'}
  /api/v1/admin/outbox/dead-letters/{seq}/discard:
    post:
      operationId: discardDeadLetter
      tags: [dead]
      summary: "Remove the copy; a subscriber's event stays failed, and a webhook endpoint's counts as skipped"
      x-permission: outbox:dead-letter:discard
      x-scoped: true
      parameters:
        - {$ref: '#/components/parameters/Seq'}
        - {$ref: '#/components/parameters/IdempotencyKeyHeader'}
      requestBody:
        required: false
        content: {application/json: {schema: {$ref: '#/components/schemas/Action'}}}
      responses:
        '200':
          description: "What was removed"
          content: {application/json: {schema: {$ref: '#/components/schemas/DeadLetter'}}}
        '401': {$ref: '#/components/responses/Problem'}
        '403': {$ref: '#/components/responses/Problem'}
        '422': {$ref: '#/components/responses/Problem'}
        '503': {$ref: '#/components/responses/Problem'}
        '404': {$ref: '#/components/responses/Problem'}
        '413': {$ref: '#/components/responses/Problem'}
        '415': {$ref: '#/components/responses/Problem'}
  /api/v1/admin/outbox/dead-letters/export:
    get:
      operationId: exportDeadLetters
      tags: [dead]
      summary: "All dead letters that match, as a file, without payloads"
      x-permission: outbox:dead-letter:view
      x-scoped: true
      parameters:
        - {$ref: '#/components/parameters/FormatOfExport'}
        - {$ref: '#/components/parameters/SubscriptionName'}
        - {$ref: '#/components/parameters/Consumer'}
        - {$ref: '#/components/parameters/EventType'}
        - {$ref: '#/components/parameters/LetterSource'}
        - {$ref: '#/components/parameters/LetterFingerprints'}
        - {$ref: '#/components/parameters/LetterVariants'}
        - {$ref: '#/components/parameters/ErrorText'}
        - {$ref: '#/components/parameters/LatestLetters'}
      responses:
        '200': {$ref: '#/components/responses/Export'}
        '401': {$ref: '#/components/responses/Problem'}
        '403': {$ref: '#/components/responses/Problem'}
        '422': {$ref: '#/components/responses/Problem'}
        '429': {$ref: '#/components/responses/Problem'}
        '503': {$ref: '#/components/responses/Problem'}
  /api/v1/admin/outbox/dead-letters/replay-batch:
    post:
      operationId: replayDeadLetters
      tags: [dead]
      summary: "Replay many dead letters; a job does it"
      x-permission: outbox:dead-letter:replay
      x-scoped: true
      parameters:
        - {$ref: '#/components/parameters/IdempotencyKeyHeader'}
      requestBody:
        required: true
        content: {application/json: {schema: {$ref: '#/components/schemas/DeadLetterReplayBatch'}}}
      responses:
        '200':
          description: "With dryRun: what would be replayed; nothing was done"
          content: {application/json: {schema: {$ref: '#/components/schemas/BatchPreview'}}}
        '202':
          description: "The set is fixed and the job is at work; its address is in Location"
          content: {application/json: {schema: {$ref: '#/components/schemas/Job'}}}
        '401': {$ref: '#/components/responses/Problem'}
        '403': {$ref: '#/components/responses/Problem'}
        '422': {$ref: '#/components/responses/Problem'}
        '503': {$ref: '#/components/responses/Problem'}
        '409': {$ref: '#/components/responses/Problem'}
        '413': {$ref: '#/components/responses/Problem'}
        '415': {$ref: '#/components/responses/Problem'}
  /api/v1/admin/outbox/dead-letters/discard-batch:
    post:
      operationId: discardDeadLetters
      tags: [dead letters]
      summary: "Delete many for good; a job does it"
      x-permission: outbox:dead-letter:discard
      x-scoped: true
      parameters:
        - {$ref: '#/components/parameters/IdempotencyKeyHeader'}
      requestBody:
        required: true
        content: {application/json: {schema: {$ref: '#/components/schemas/DeadLetterBatch'}}}
      responses:
        '200':
          description: "With dryRun: what would happen; nothing was done"
          content: {application/json: {schema: {$ref: '#/components/schemas/BatchPreview'}}}
        '202':
          description: "The set is fixed and the job is at work; its address is in Location"
          content: {application/json: {schema: {$ref: '#/components/schemas/Job'}}}
        '401': {$ref: '#/components/responses/Problem'}
        '403': {$ref: '#/components/responses/Problem'}
        '422': {$ref: '#/components/responses/Problem'}
        '503': {$ref: '#/components/responses/Problem'}
        '413': {$ref: '#/components/responses/Problem'}
        '415': {$ref: '#/components/responses/Problem'}
        '409': {$ref: '#/components/responses/Problem'}
  /api/v1/admin/outbox/services:
    get:
      operationId: listServices
      tags: [subscriptions]
      summary: "The programs that run subscriptions, with their processes and running handlers"
      description: "The answer is a few seconds old. With outbox=*, states counts the events of all outboxes, as it does for subscriptions."
      x-permission: outbox:subscription:view
      x-scoped: true
      responses:
        '200':
          description: "All of them, by name"
          content: {application/json: {schema: {$ref: '#/components/schemas/ServiceList'}}}
        '401': {$ref: '#/components/responses/Problem'}
        '403': {$ref: '#/components/responses/Problem'}
        '422': {$ref: '#/components/responses/Problem'}
        '503': {$ref: '#/components/responses/Problem'}
  /api/v1/admin/outbox/subscriptions:
    get:
      operationId: listSubscriptions
      tags: [subscriptions]
      summary: "Every subscription the server knows"
      x-permission: outbox:subscription:view
      x-scoped: true
      responses:
        '200':
          description: "All of them"
          content: {application/json: {schema: {$ref: '#/components/schemas/SubscriptionList'}}}
        '401': {$ref: '#/components/responses/Problem'}
        '403': {$ref: '#/components/responses/Problem'}
        '422': {$ref: '#/components/responses/Problem'}
        '503': {$ref: '#/components/responses/Problem'}
  /api/v1/admin/outbox/subscriptions/{name}:
    get:
      operationId: getSubscription
      tags: [subscriptions]
      summary: "One subscription"
      x-permission: outbox:subscription:view
      x-scoped: true
      parameters:
        - {$ref: '#/components/parameters/Name'}
      responses:
        '200':
          description: "The subscription"
          content: {application/json: {schema: {$ref: '#/components/schemas/Subscription'}}}
        '401': {$ref: '#/components/responses/Problem'}
        '403': {$ref: '#/components/responses/Problem'}
        '422': {$ref: '#/components/responses/Problem'}
        '503': {$ref: '#/components/responses/Problem'}
        '404': {$ref: '#/components/responses/Problem'}
  /api/v1/admin/outbox/subscriptions/{name}/pause:
    post:
      operationId: pauseSubscription
      tags: [subscriptions]
      summary: "Stop its deliveries until the given time, for all its processes"
      x-permission: outbox:subscription:update
      x-scoped: true
      parameters:
        - {$ref: '#/components/parameters/Name'}
        - {$ref: '#/components/parameters/IdempotencyKeyHeader'}
      requestBody:
        required: true
        content: {application/json: {schema: {$ref: '#/components/schemas/PauseAction'}}}
      responses:
        '200':
          description: "The subscription afterwards"
          content: {application/json: {schema: {$ref: '#/components/schemas/Subscription'}}}
        '401': {$ref: '#/components/responses/Problem'}
        '403': {$ref: '#/components/responses/Problem'}
        '422': {$ref: '#/components/responses/Problem'}
        '503': {$ref: '#/components/responses/Problem'}
        '404': {$ref: '#/components/responses/Problem'}
        '409': {$ref: '#/components/responses/Problem'}
        '413': {$ref: '#/components/responses/Problem'}
        '415': {$ref: '#/components/responses/Problem'}
  /api/v1/admin/outbox/subscriptions/{name}/resume:
    post:
      operationId: resumeSubscription
      tags: [subscriptions]
      summary: "Let it go on"
      x-permission: outbox:subscription:update
      x-scoped: true
      parameters:
        - {$ref: '#/components/parameters/Name'}
        - {$ref: '#/components/parameters/Emptied'}
        - {$ref: '#/components/parameters/IdempotencyKeyHeader'}
      requestBody:
        required: false
        content: {application/json: {schema: {$ref: '#/components/schemas/Action'}}}
      responses:
        '200':
          description: "The subscription afterwards"
          content: {application/json: {schema: {$ref: '#/components/schemas/Subscription'}}}
        '401': {$ref: '#/components/responses/Problem'}
        '403': {$ref: '#/components/responses/Problem'}
        '422': {$ref: '#/components/responses/Problem'}
        '503': {$ref: '#/components/responses/Problem'}
        '404': {$ref: '#/components/responses/Problem'}
        '409': {$ref: '#/components/responses/Problem'}
        '413': {$ref: '#/components/responses/Problem'}
        '415': {$ref: '#/components/responses/Problem'}
  /api/v1/admin/outbox/map:
    get:
      operationId: getMap
      tags: [topics]
      summary: "Which service writes or publishes which event type, and which handles it, over all outboxes"
      description: >-
        The server asks each outbox for its traffic. The parameters select types, which must match all of them; the services' figures
        stay those of the whole map.
      x-permission: outbox:subscription:view
      parameters:
        - {$ref: '#/components/parameters/MapFocus'}
        - {$ref: '#/components/parameters/MapSearch'}
        - {$ref: '#/components/parameters/MapFlagged'}
        - {$ref: '#/components/parameters/MapByService'}
      responses:
        '200':
          description: "The map"
          content: {application/json: {schema: {$ref: '#/components/schemas/MeshMap'}}}
        '401': {$ref: '#/components/responses/Problem'}
        '403': {$ref: '#/components/responses/Problem'}
        '422': {$ref: '#/components/responses/Problem'}
        '503': {$ref: '#/components/responses/Problem'}
  /api/v1/admin/outbox/contracts:
    get:
      operationId: getContracts
      tags: [topics]
      summary: "The readers of each event type, with the shapes that they read"
      x-permission: outbox:subscription:view
      responses:
        '200':
          description: "The readers and shapes"
          content: {application/json: {schema: {$ref: '#/components/schemas/Contracts'}}}
        '401': {$ref: '#/components/responses/Problem'}
        '403': {$ref: '#/components/responses/Problem'}
        '422': {$ref: '#/components/responses/Problem'}
        '503': {$ref: '#/components/responses/Problem'}
  /api/v1/admin/outbox/contracts/check:
    post:
      operationId: checkContracts
      tags: [topics]
      summary: "Check a service's contracts file against the mesh's readers and stored payloads"
      description: >-
        The file's writers are compared with the readers of the mesh. Its new and changed readers are compared with the known writers,
        and tried on the payloads of each outbox, which needs outbox:event:view too. Nothing is changed.
      x-permission: outbox:subscription:view
      x-read-only: true
      requestBody:
        required: true
        content: {application/json: {schema: {$ref: '#/components/schemas/ContractCheckRequest'}}}
      responses:
        '200':
          description: "The verdict, whatever it is"
          content: {application/json: {schema: {$ref: '#/components/schemas/ContractCheck'}}}
        '401': {$ref: '#/components/responses/Problem'}
        '403': {$ref: '#/components/responses/Problem'}
        '413': {$ref: '#/components/responses/Problem'}
        '415': {$ref: '#/components/responses/Problem'}
        '422': {$ref: '#/components/responses/Problem'}
        '503': {$ref: '#/components/responses/Problem'}
  /api/v1/admin/outbox/contracts/try:
    post:
      operationId: tryContracts
      tags: [topics]
      summary: "Try all readers of a contracts file on the waiting payloads of one outbox, and on a sample of the handled ones"
      description: "The answer has ids and field names, but no values. Nothing is changed."
      x-permission: outbox:event:view
      x-read-only: true
      requestBody:
        required: true
        content: {application/json: {schema: {$ref: '#/components/schemas/ContractTrialRequest'}}}
      responses:
        '200':
          description: "The findings"
          content: {application/json: {schema: {$ref: '#/components/schemas/ContractTrial'}}}
        '401': {$ref: '#/components/responses/Problem'}
        '403': {$ref: '#/components/responses/Problem'}
        '413': {$ref: '#/components/responses/Problem'}
        '415': {$ref: '#/components/responses/Problem'}
        '422': {$ref: '#/components/responses/Problem'}
        '503': {$ref: '#/components/responses/Problem'}
  /api/v1/admin/outbox/contracts/evidence:
    get:
      operationId: getContractEvidence
      tags: [topics]
      summary: "What one outbox knows for a check: the pushed contracts files, and who has handled its events"
      x-permission: outbox:subscription:view
      responses:
        '200':
          description: "The files and the processes"
          content: {application/json: {schema: {$ref: '#/components/schemas/ContractEvidence'}}}
        '401': {$ref: '#/components/responses/Problem'}
        '403': {$ref: '#/components/responses/Problem'}
        '422': {$ref: '#/components/responses/Problem'}
        '503': {$ref: '#/components/responses/Problem'}
  /api/v1/admin/outbox/contracts/services/{id}:
    put:
      operationId: pushContracts
      tags: [topics]
      summary: "Store the contracts file of the deployed service of that name, in the outbox that it writes to"
      x-permission: outbox:contract:push
      parameters:
        - {$ref: '#/components/parameters/Id'}
        - {$ref: '#/components/parameters/IdempotencyKeyHeader'}
      requestBody:
        required: true
        content: {application/json: {schema: {$ref: '#/components/schemas/ContractPush'}}}
      responses:
        '200':
          description: "The service, without its file"
          content: {application/json: {schema: {$ref: '#/components/schemas/ContractService'}}}
        '401': {$ref: '#/components/responses/Problem'}
        '403': {$ref: '#/components/responses/Problem'}
        '409': {$ref: '#/components/responses/Problem'}
        '413': {$ref: '#/components/responses/Problem'}
        '415': {$ref: '#/components/responses/Problem'}
        '422': {$ref: '#/components/responses/Problem'}
        '503': {$ref: '#/components/responses/Problem'}
    delete:
      operationId: removeContracts
      tags: [topics]
      summary: "Remove the contracts file of a service that no longer exists"
      x-permission: outbox:contract:push
      parameters:
        - {$ref: '#/components/parameters/Id'}
        - {$ref: '#/components/parameters/IdempotencyKeyHeader'}
      responses:
        '200':
          description: "What it was, without its file"
          content: {application/json: {schema: {$ref: '#/components/schemas/ContractService'}}}
        '401': {$ref: '#/components/responses/Problem'}
        '403': {$ref: '#/components/responses/Problem'}
        '404': {$ref: '#/components/responses/Problem'}
        '409': {$ref: '#/components/responses/Problem'}
        '422': {$ref: '#/components/responses/Problem'}
        '503': {$ref: '#/components/responses/Problem'}
  /api/v1/admin/outbox/traffic:
    get:
      operationId: getTraffic
      tags: [topics]
      summary: "The event types that one outbox keeps, with their rates"
      description: "The numbers are up to five seconds old."
      x-permission: outbox:subscription:view
      responses:
        '200':
          description: "The traffic"
          content: {application/json: {schema: {$ref: '#/components/schemas/Traffic'}}}
        '401': {$ref: '#/components/responses/Problem'}
        '403': {$ref: '#/components/responses/Problem'}
        '422': {$ref: '#/components/responses/Problem'}
        '503': {$ref: '#/components/responses/Problem'}
  /api/v1/admin/outbox/topics:
    get:
      operationId: listTopics
      tags: [topics]
      summary: "The published event types of the whole mesh, with their outboxes and subscribers"
      description: "The numbers come from the relays' reports, and are a few seconds old."
      x-permission: outbox:subscription:view
      responses:
        '200':
          description: "All of them, by type"
          content: {application/json: {schema: {$ref: '#/components/schemas/TopicList'}}}
        '401': {$ref: '#/components/responses/Problem'}
        '403': {$ref: '#/components/responses/Problem'}
        '422': {$ref: '#/components/responses/Problem'}
        '503': {$ref: '#/components/responses/Problem'}
  /api/v1/admin/outbox/topics/{id}/retain:
    post:
      operationId: setTopicRetention
      tags: [topics]
      summary: "Set how long this server's outbox keeps the published events of a type"
      description: >-
        The path has the event type. The relay purges older events within minutes, except those that a subscriber still needs
        or has declared a longer retention for. With outbox=* all outboxes store it.
      x-permission: outbox:topic:update
      parameters:
        - {$ref: '#/components/parameters/Id'}
        - {$ref: '#/components/parameters/IdempotencyKeyHeader'}
      requestBody:
        required: true
        content: {application/json: {schema: {$ref: '#/components/schemas/TopicRetentionAction'}}}
      responses:
        '200':
          description: "The retention is stored"
          content: {application/json: {schema: {$ref: '#/components/schemas/TopicRetention'}}}
        '401': {$ref: '#/components/responses/Problem'}
        '403': {$ref: '#/components/responses/Problem'}
        '422': {$ref: '#/components/responses/Problem'}
        '503': {$ref: '#/components/responses/Problem'}
        '409': {$ref: '#/components/responses/Problem'}
        '413': {$ref: '#/components/responses/Problem'}
        '415': {$ref: '#/components/responses/Problem'}
  /api/v1/admin/outbox/subscribers/{name}/subscribe:
    post:
      operationId: subscribeToTopic
      tags: [topics]
      summary: "Subscribe a consumer to a published event type"
      description: >-
        The path has the consumer. If it already subscribes, nothing changes. A tap cannot subscribe.
      x-permission: outbox:topic:update
      parameters:
        - {$ref: '#/components/parameters/Name'}
        - {$ref: '#/components/parameters/IdempotencyKeyHeader'}
      requestBody:
        required: true
        content: {application/json: {schema: {$ref: '#/components/schemas/TopicSubscribeAction'}}}
      responses:
        '200':
          description: "The consumer subscribes"
          content: {application/json: {schema: {$ref: '#/components/schemas/TopicSubscribed'}}}
        '401': {$ref: '#/components/responses/Problem'}
        '403': {$ref: '#/components/responses/Problem'}
        '422': {$ref: '#/components/responses/Problem'}
        '503': {$ref: '#/components/responses/Problem'}
        '409': {$ref: '#/components/responses/Problem'}
        '413': {$ref: '#/components/responses/Problem'}
        '415': {$ref: '#/components/responses/Problem'}
  /api/v1/admin/outbox/subscribers/{name}/unsubscribe:
    post:
      operationId: unsubscribeFromTopic
      tags: [topics]
      summary: "Remove a consumer's subscription to a published event type"
      description: >-
        Copies that exist are still delivered. Only an operator can subscribe the consumer again.
      x-permission: outbox:topic:update
      parameters:
        - {$ref: '#/components/parameters/Name'}
        - {$ref: '#/components/parameters/IdempotencyKeyHeader'}
      requestBody:
        required: true
        content: {application/json: {schema: {$ref: '#/components/schemas/TopicUnsubscribeAction'}}}
      responses:
        '200':
          description: "The consumer does not subscribe any more"
          content: {application/json: {schema: {$ref: '#/components/schemas/TopicUnsubscribed'}}}
        '401': {$ref: '#/components/responses/Problem'}
        '403': {$ref: '#/components/responses/Problem'}
        '422': {$ref: '#/components/responses/Problem'}
        '503': {$ref: '#/components/responses/Problem'}
        '404': {$ref: '#/components/responses/Problem'}
        '409': {$ref: '#/components/responses/Problem'}
        '413': {$ref: '#/components/responses/Problem'}
        '415': {$ref: '#/components/responses/Problem'}
  /api/v1/admin/outbox/subscribers/{name}/rebuild:
    post:
      operationId: rebuildSubscriber
      tags: [topics]
      summary: "Deliver a subscriber's published events again"
      description: >-
        After 202, repeat the request with the same from and a new Idempotency-Key: it continues the same rebuild. With reset, nothing
        is left to do after 200, and the response is 409 while there are warnings, unless force is set. Without reset, the subscription is paused:
        after 200, empty the read model and resume it. If events after the start were purged, the response is then 409 unless force is set.
      x-permission: outbox:topic:update
      parameters:
        - {$ref: '#/components/parameters/Name'}
        - {$ref: '#/components/parameters/IdempotencyKeyHeader'}
      requestBody:
        required: true
        content: {application/json: {schema: {$ref: '#/components/schemas/TopicRebuildAction'}}}
      responses:
        '200':
          description: "No event is delivered twice from now on"
          content: {application/json: {schema: {$ref: '#/components/schemas/TopicRebuild'}}}
        '202':
          description: "Handlers or outboxes have not finished"
          content: {application/json: {schema: {$ref: '#/components/schemas/TopicRebuild'}}}
        '401': {$ref: '#/components/responses/Problem'}
        '403': {$ref: '#/components/responses/Problem'}
        '422': {$ref: '#/components/responses/Problem'}
        '503': {$ref: '#/components/responses/Problem'}
        '404': {$ref: '#/components/responses/Problem'}
        '409': {$ref: '#/components/responses/Problem'}
        '413': {$ref: '#/components/responses/Problem'}
        '415': {$ref: '#/components/responses/Problem'}
  /api/v1/admin/outbox/overview:
    get:
      operationId: getOverview
      tags: [overview]
      summary: "What is the matter, of the parts that the token may see; it answers also while Postgres or NATS is away"
      x-permission: any
      responses:
        '200':
          description: "As of some seconds ago at most, where the servers answer"
          content: {application/json: {schema: {$ref: '#/components/schemas/Overview'}}}
        '401': {$ref: '#/components/responses/Problem'}
        '403': {$ref: '#/components/responses/Problem'}
        '422': {$ref: '#/components/responses/Problem'}
        '503': {$ref: '#/components/responses/Problem'}
  /api/v1/admin/outbox/rates:
    get:
      operationId: listRates
      tags: [overview]
      summary: "What the subscriptions did in each minute of the last hours, the oldest first"
      x-permission: outbox:subscription:view
      x-scoped: true
      parameters:
        - {$ref: '#/components/parameters/Minutes'}
        - {$ref: '#/components/parameters/SubscriptionName'}
      responses:
        '200':
          description: "A point for each minute in which an admin server ran"
          content: {application/json: {schema: {$ref: '#/components/schemas/RateList'}}}
        '401': {$ref: '#/components/responses/Problem'}
        '403': {$ref: '#/components/responses/Problem'}
        '422': {$ref: '#/components/responses/Problem'}
        '503': {$ref: '#/components/responses/Problem'}
  /api/v1/admin/outbox/charts:
    get:
      operationId: getCharts
      tags: [overview]
      summary: "Failing events and latency over an hour, a day or a week, with marks for replays and pauses"
      x-permission: outbox:event:view
      parameters:
        - {$ref: '#/components/parameters/ChartRange'}
      responses:
        '200':
          description: "A point for each step in which an admin server ran"
          content: {application/json: {schema: {$ref: '#/components/schemas/Charts'}}}
        '401': {$ref: '#/components/responses/Problem'}
        '403': {$ref: '#/components/responses/Problem'}
        '422': {$ref: '#/components/responses/Problem'}
        '503': {$ref: '#/components/responses/Problem'}
  /api/v1/admin/outbox/doctor:
    get:
      operationId: getDoctorReport
      tags: [overview]
      summary: "Run the checks of `jetmesh doctor` with this server's Postgres and NATS users"
      description: "Readers share a report for 5 seconds. If the checks take long, the response has the previous report and running is true."
      x-permission: outbox:doctor:view
      responses:
        '200':
          description: "The findings, in the order of the checks"
          content: {application/json: {schema: {$ref: '#/components/schemas/DoctorReport'}}}
        '401': {$ref: '#/components/responses/Problem'}
        '403': {$ref: '#/components/responses/Problem'}
        '422': {$ref: '#/components/responses/Problem'}
        '503': {$ref: '#/components/responses/Problem'}
  /api/v1/admin/outbox/me:
    get:
      operationId: getMe
      tags: [session]
      summary: "Who asks, and what the console needs to know of this server"
      x-permission: any
      responses:
        '200':
          description: "The token's name and permissions"
          content: {application/json: {schema: {$ref: '#/components/schemas/Me'}}}
        '401': {$ref: '#/components/responses/Problem'}
        '403': {$ref: '#/components/responses/Problem'}
        '422': {$ref: '#/components/responses/Problem'}
        '503': {$ref: '#/components/responses/Problem'}
  /api/v1/admin/outbox/session:
    post:
      operationId: createSession
      tags: [session]
      summary: "Keep the request's token in a cookie that scripts cannot read; it ends with the token"
      x-permission: any
      responses:
        '200':
          description: "The cookie is set"
          content: {application/json: {schema: {$ref: '#/components/schemas/Me'}}}
        '401': {$ref: '#/components/responses/Problem'}
        '403': {$ref: '#/components/responses/Problem'}
        '422': {$ref: '#/components/responses/Problem'}
        '503': {$ref: '#/components/responses/Problem'}
    delete:
      operationId: deleteSession
      tags: [session]
      summary: "Remove the cookie"
      x-permission: any
      responses:
        '200':
          description: "The cookie is gone"
          content: {application/json: {schema: {$ref: '#/components/schemas/Me'}}}
        '401': {$ref: '#/components/responses/Problem'}
        '403': {$ref: '#/components/responses/Problem'}
        '422': {$ref: '#/components/responses/Problem'}
        '503': {$ref: '#/components/responses/Problem'}
  /api/v1/admin/outbox/outboxes:
    get:
      operationId: listOutboxes
      tags: [relays]
      summary: "The outboxes of the mesh by name, with the state of their admin servers and relays"
      description: The server answers from its directory and asks no outbox. States are up to 30 seconds old.
      x-permission: any
      responses:
        '200':
          description: "The outboxes, this server's among them"
          content: {application/json: {schema: {$ref: '#/components/schemas/OutboxList'}}}
        '401': {$ref: '#/components/responses/Problem'}
        '403': {$ref: '#/components/responses/Problem'}
        '422': {$ref: '#/components/responses/Problem'}
        '503': {$ref: '#/components/responses/Problem'}
  /api/v1/admin/outbox/outboxes/{id}/retire:
    post:
      operationId: retireOutbox
      tags: [relays]
      summary: "Remove an outbox that is permanently gone, by its name or id"
      description: Purges its unread outcomes and ends its alerts. 409 while its relay or its admin server runs. If it starts again, it is listed again.
      x-permission: outbox:relay:retire
      parameters:
        - {$ref: '#/components/parameters/Id'}
        - {$ref: '#/components/parameters/IdempotencyKeyHeader'}
      requestBody:
        required: false
        content: {application/json: {schema: {$ref: '#/components/schemas/Action'}}}
      responses:
        '200':
          description: "It was retired"
          content: {application/json: {schema: {$ref: '#/components/schemas/RetiredOutbox'}}}
        '401': {$ref: '#/components/responses/Problem'}
        '403': {$ref: '#/components/responses/Problem'}
        '422': {$ref: '#/components/responses/Problem'}
        '503': {$ref: '#/components/responses/Problem'}
        '409': {$ref: '#/components/responses/Problem'}
        '413': {$ref: '#/components/responses/Problem'}
        '415': {$ref: '#/components/responses/Problem'}
        '404': {$ref: '#/components/responses/Problem'}
  /api/v1/admin/outbox/erasures:
    post:
      operationId: eraseAggregate
      tags: [jobs]
      summary: "Erase the payloads, headers and error texts of one aggregate; a job does it"
      description: >-
        With outbox=* each outbox starts a job, and asked names those that did not. 409 if the database user lacks a grant.
        A dry run is a job too. The finished job's erasure is the report.
      x-permission: outbox:aggregate:erase
      parameters:
        - {$ref: '#/components/parameters/IdempotencyKeyHeader'}
      requestBody:
        required: true
        content: {application/json: {schema: {$ref: '#/components/schemas/EraseAction'}}}
      responses:
        '202':
          description: "The jobs are at work"
          content: {application/json: {schema: {$ref: '#/components/schemas/ErasureJobs'}}}
        '401': {$ref: '#/components/responses/Problem'}
        '403': {$ref: '#/components/responses/Problem'}
        '422': {$ref: '#/components/responses/Problem'}
        '503': {$ref: '#/components/responses/Problem'}
        '409': {$ref: '#/components/responses/Problem'}
        '413': {$ref: '#/components/responses/Problem'}
        '415': {$ref: '#/components/responses/Problem'}
        '429': {$ref: '#/components/responses/Problem'}
  /api/v1/admin/outbox/relays:
    get:
      operationId: listRelays
      tags: [relays]
      summary: "The outbox's relay, its lease and its backlog"
      x-permission: outbox:relay:view
      responses:
        '200':
          description: "Who relays, and what waits"
          content: {application/json: {schema: {$ref: '#/components/schemas/RelayList'}}}
        '401': {$ref: '#/components/responses/Problem'}
        '403': {$ref: '#/components/responses/Problem'}
        '422': {$ref: '#/components/responses/Problem'}
        '503': {$ref: '#/components/responses/Problem'}
  /api/v1/admin/outbox/jobs:
    get:
      operationId: listJobs
      tags: [jobs]
      summary: "The latest jobs, newest first"
      x-permission: outbox:job:view
      x-scoped: true
      parameters:
        - {$ref: '#/components/parameters/Limit'}
        - {$ref: '#/components/parameters/Cursor'}
      responses:
        '200':
          description: "The page"
          content: {application/json: {schema: {$ref: '#/components/schemas/JobPage'}}}
        '401': {$ref: '#/components/responses/Problem'}
        '403': {$ref: '#/components/responses/Problem'}
        '422': {$ref: '#/components/responses/Problem'}
        '503': {$ref: '#/components/responses/Problem'}
  /api/v1/admin/outbox/jobs/{id}:
    get:
      operationId: getJob
      tags: [jobs]
      summary: "A job with its progress and what was refused"
      x-permission: outbox:job:view
      x-scoped: true
      x-own: true
      parameters:
        - {$ref: '#/components/parameters/Id'}
      responses:
        '200':
          description: "The job"
          headers: {ETag: {$ref: '#/components/headers/ETag'}}
          content: {application/json: {schema: {$ref: '#/components/schemas/Job'}}}
        '401': {$ref: '#/components/responses/Problem'}
        '403': {$ref: '#/components/responses/Problem'}
        '422': {$ref: '#/components/responses/Problem'}
        '503': {$ref: '#/components/responses/Problem'}
        '404': {$ref: '#/components/responses/Problem'}
  /api/v1/admin/outbox/jobs/{id}/failed-again:
    get:
      operationId: listFailedAgain
      tags: [jobs]
      summary: "The events or commands that failed after a job replayed them; they stay listed when they are handled later"
      x-permission: outbox:job:view
      x-scoped: true
      x-own: true
      parameters:
        - {$ref: '#/components/parameters/Id'}
        - {$ref: '#/components/parameters/Limit'}
        - {$ref: '#/components/parameters/Cursor'}
      responses:
        '200':
          description: "The page"
          content: {application/json: {schema: {$ref: '#/components/schemas/FailedAgainPage'}}}
        '401': {$ref: '#/components/responses/Problem'}
        '403': {$ref: '#/components/responses/Problem'}
        '422': {$ref: '#/components/responses/Problem'}
        '503': {$ref: '#/components/responses/Problem'}
        '404': {$ref: '#/components/responses/Problem'}
  /api/v1/admin/outbox/jobs/{id}/events:
    get:
      operationId: listJobEvents
      tags: [jobs]
      summary: "The events that a job has skipped, oldest first; ask the job's outbox"
      x-permission: outbox:job:view
      x-scoped: true
      x-own: true
      parameters:
        - {$ref: '#/components/parameters/Id'}
        - {$ref: '#/components/parameters/Limit'}
        - {$ref: '#/components/parameters/Cursor'}
      responses:
        '200':
          description: "The page"
          content: {application/json: {schema: {$ref: '#/components/schemas/JobEventPage'}}}
        '401': {$ref: '#/components/responses/Problem'}
        '403': {$ref: '#/components/responses/Problem'}
        '422': {$ref: '#/components/responses/Problem'}
        '503': {$ref: '#/components/responses/Problem'}
        '404': {$ref: '#/components/responses/Problem'}
  /api/v1/admin/outbox/jobs/{id}/cancel:
    post:
      operationId: cancelJob
      tags: [jobs]
      summary: "End a job after what it is just doing"
      x-permission: outbox:job:update
      x-scoped: true
      x-own: true
      parameters:
        - {$ref: '#/components/parameters/Id'}
        - {$ref: '#/components/parameters/IdempotencyKeyHeader'}
      requestBody:
        required: false
        content: {application/json: {schema: {$ref: '#/components/schemas/Action'}}}
      responses:
        '200':
          description: "The job afterwards"
          content: {application/json: {schema: {$ref: '#/components/schemas/Job'}}}
        '401': {$ref: '#/components/responses/Problem'}
        '403': {$ref: '#/components/responses/Problem'}
        '422': {$ref: '#/components/responses/Problem'}
        '503': {$ref: '#/components/responses/Problem'}
        '404': {$ref: '#/components/responses/Problem'}
        '409': {$ref: '#/components/responses/Problem'}
        '413': {$ref: '#/components/responses/Problem'}
        '415': {$ref: '#/components/responses/Problem'}
  /api/v1/admin/outbox/jobs/{id}/pause:
    post:
      operationId: pauseJob
      tags: [jobs]
      summary: "Let a job stand after what it is just doing, until it is resumed"
      x-permission: outbox:job:update
      x-scoped: true
      x-own: true
      parameters:
        - {$ref: '#/components/parameters/Id'}
        - {$ref: '#/components/parameters/IdempotencyKeyHeader'}
      requestBody:
        required: false
        content: {application/json: {schema: {$ref: '#/components/schemas/Action'}}}
      responses:
        '200':
          description: "The job afterwards"
          content: {application/json: {schema: {$ref: '#/components/schemas/Job'}}}
        '401': {$ref: '#/components/responses/Problem'}
        '403': {$ref: '#/components/responses/Problem'}
        '422': {$ref: '#/components/responses/Problem'}
        '503': {$ref: '#/components/responses/Problem'}
        '404': {$ref: '#/components/responses/Problem'}
        '409': {$ref: '#/components/responses/Problem'}
        '413': {$ref: '#/components/responses/Problem'}
        '415': {$ref: '#/components/responses/Problem'}
  /api/v1/admin/outbox/jobs/{id}/resume:
    post:
      operationId: resumeJob
      tags: [jobs]
      summary: "Let a paused job go on"
      x-permission: outbox:job:update
      x-scoped: true
      x-own: true
      parameters:
        - {$ref: '#/components/parameters/Id'}
        - {$ref: '#/components/parameters/IdempotencyKeyHeader'}
      requestBody:
        required: false
        content: {application/json: {schema: {$ref: '#/components/schemas/Action'}}}
      responses:
        '200':
          description: "The job afterwards"
          content: {application/json: {schema: {$ref: '#/components/schemas/Job'}}}
        '401': {$ref: '#/components/responses/Problem'}
        '403': {$ref: '#/components/responses/Problem'}
        '422': {$ref: '#/components/responses/Problem'}
        '503': {$ref: '#/components/responses/Problem'}
        '404': {$ref: '#/components/responses/Problem'}
        '409': {$ref: '#/components/responses/Problem'}
        '413': {$ref: '#/components/responses/Problem'}
        '415': {$ref: '#/components/responses/Problem'}
  /api/v1/admin/outbox/notification-rules:
    get:
      operationId: listNotificationRules
      tags: [notification-rules]
      summary: "Every rule by which people are told of failures, the oldest first"
      x-permission: outbox:notification-rule:view
      responses:
        '200':
          description: "All of them"
          content: {application/json: {schema: {$ref: '#/components/schemas/NotificationRuleList'}}}
        '401': {$ref: '#/components/responses/Problem'}
        '403': {$ref: '#/components/responses/Problem'}
        '422': {$ref: '#/components/responses/Problem'}
        '503': {$ref: '#/components/responses/Problem'}
    post:
      operationId: createNotificationRule
      tags: [notification-rules]
      summary: "Make a rule"
      x-permission: outbox:notification-rule:update
      parameters:
        - {$ref: '#/components/parameters/IdempotencyKeyHeader'}
      requestBody:
        required: true
        content: {application/json: {schema: {$ref: '#/components/schemas/NotificationRuleInput'}}}
      responses:
        '201':
          description: "It was created"
          headers: {ETag: {$ref: '#/components/headers/ETag'}}
          content: {application/json: {schema: {$ref: '#/components/schemas/NotificationRule'}}}
        '401': {$ref: '#/components/responses/Problem'}
        '403': {$ref: '#/components/responses/Problem'}
        '422': {$ref: '#/components/responses/Problem'}
        '503': {$ref: '#/components/responses/Problem'}
        '409': {$ref: '#/components/responses/Problem'}
        '413': {$ref: '#/components/responses/Problem'}
        '415': {$ref: '#/components/responses/Problem'}
  /api/v1/admin/outbox/notification-rules/{id}:
    get:
      operationId: getNotificationRule
      tags: [notification-rules]
      summary: "One rule"
      x-permission: outbox:notification-rule:view
      parameters:
        - {$ref: '#/components/parameters/Id'}
      responses:
        '200':
          description: "The rule"
          headers: {ETag: {$ref: '#/components/headers/ETag'}}
          content: {application/json: {schema: {$ref: '#/components/schemas/NotificationRule'}}}
        '401': {$ref: '#/components/responses/Problem'}
        '403': {$ref: '#/components/responses/Problem'}
        '422': {$ref: '#/components/responses/Problem'}
        '503': {$ref: '#/components/responses/Problem'}
        '404': {$ref: '#/components/responses/Problem'}
    put:
      operationId: updateNotificationRule
      tags: [notification-rules]
      summary: "Put another rule in its place; a webhook's target that is given as it is shown stays what it was"
      x-permission: outbox:notification-rule:update
      parameters:
        - {$ref: '#/components/parameters/Id'}
        - {$ref: '#/components/parameters/IfMatch'}
        - {$ref: '#/components/parameters/IdempotencyKeyHeader'}
      requestBody:
        required: true
        content: {application/json: {schema: {$ref: '#/components/schemas/NotificationRuleInput'}}}
      responses:
        '200':
          description: "The rule afterwards"
          headers: {ETag: {$ref: '#/components/headers/ETag'}}
          content: {application/json: {schema: {$ref: '#/components/schemas/NotificationRule'}}}
        '401': {$ref: '#/components/responses/Problem'}
        '403': {$ref: '#/components/responses/Problem'}
        '422': {$ref: '#/components/responses/Problem'}
        '503': {$ref: '#/components/responses/Problem'}
        '404': {$ref: '#/components/responses/Problem'}
        '409': {$ref: '#/components/responses/Problem'}
        '412': {$ref: '#/components/responses/Problem'}
        '413': {$ref: '#/components/responses/Problem'}
        '415': {$ref: '#/components/responses/Problem'}
    delete:
      operationId: deleteNotificationRule
      tags: [notification-rules]
      summary: "Remove it; what of it waits is not sent"
      x-permission: outbox:notification-rule:update
      parameters:
        - {$ref: '#/components/parameters/Id'}
        - {$ref: '#/components/parameters/IfMatch'}
        - {$ref: '#/components/parameters/IdempotencyKeyHeader'}
      responses:
        '200':
          description: "The rule that was removed"
          content: {application/json: {schema: {$ref: '#/components/schemas/NotificationRule'}}}
        '401': {$ref: '#/components/responses/Problem'}
        '403': {$ref: '#/components/responses/Problem'}
        '422': {$ref: '#/components/responses/Problem'}
        '503': {$ref: '#/components/responses/Problem'}
        '404': {$ref: '#/components/responses/Problem'}
        '409': {$ref: '#/components/responses/Problem'}
        '412': {$ref: '#/components/responses/Problem'}
        '413': {$ref: '#/components/responses/Problem'}
        '415': {$ref: '#/components/responses/Problem'}
  /api/v1/admin/outbox/notification-rules/{id}/test:
    post:
      operationId: testNotificationRule
      tags: [notification-rules]
      summary: "Send a test to each of its receivers, also if it is disabled"
      x-permission: outbox:notification-rule:update
      parameters:
        - {$ref: '#/components/parameters/Id'}
        - {$ref: '#/components/parameters/IdempotencyKeyHeader'}
      requestBody:
        required: false
        content: {application/json: {schema: {$ref: '#/components/schemas/Action'}}}
      responses:
        '200':
          description: "What became of it"
          content: {application/json: {schema: {$ref: '#/components/schemas/NotificationTest'}}}
        '401': {$ref: '#/components/responses/Problem'}
        '403': {$ref: '#/components/responses/Problem'}
        '422': {$ref: '#/components/responses/Problem'}
        '503': {$ref: '#/components/responses/Problem'}
        '404': {$ref: '#/components/responses/Problem'}
        '409': {$ref: '#/components/responses/Problem'}
        '413': {$ref: '#/components/responses/Problem'}
        '415': {$ref: '#/components/responses/Problem'}
  /api/v1/admin/outbox/webhook-endpoints:
    get:
      operationId: listWebhookEndpoints
      tags: [webhook-endpoints]
      summary: "Every webhook endpoint that an operator made, the oldest first, and those of the settings that were disabled or fail"
      x-permission: outbox:webhook-endpoint:view
      parameters:
        - {$ref: '#/components/parameters/Tenant'}
      responses:
        '200':
          description: "All of them"
          content: {application/json: {schema: {$ref: '#/components/schemas/WebhookEndpointList'}}}
        '401': {$ref: '#/components/responses/Problem'}
        '403': {$ref: '#/components/responses/Problem'}
        '422': {$ref: '#/components/responses/Problem'}
        '503': {$ref: '#/components/responses/Problem'}
    post:
      operationId: createWebhookEndpoint
      tags: [webhook-endpoints]
      summary: "Make an endpoint; it gets the events that reach NATS from now on"
      x-permission: outbox:webhook-endpoint:update
      parameters:
        - {$ref: '#/components/parameters/IdempotencyKeyHeader'}
      requestBody:
        required: true
        content: {application/json: {schema: {$ref: '#/components/schemas/WebhookEndpointInput'}}}
      responses:
        '201':
          description: "It was created"
          headers: {ETag: {$ref: '#/components/headers/ETag'}}
          content: {application/json: {schema: {$ref: '#/components/schemas/WebhookEndpoint'}}}
        '401': {$ref: '#/components/responses/Problem'}
        '403': {$ref: '#/components/responses/Problem'}
        '422': {$ref: '#/components/responses/Problem'}
        '503': {$ref: '#/components/responses/Problem'}
        '409': {$ref: '#/components/responses/Problem'}
        '413': {$ref: '#/components/responses/Problem'}
        '415': {$ref: '#/components/responses/Problem'}
  /api/v1/admin/outbox/webhook-endpoints/{id}:
    get:
      operationId: getWebhookEndpoint
      tags: [webhook-endpoints]
      summary: "One endpoint"
      x-permission: outbox:webhook-endpoint:view
      parameters:
        - {$ref: '#/components/parameters/Id'}
      responses:
        '200':
          description: "The endpoint"
          headers: {ETag: {$ref: '#/components/headers/ETag'}}
          content: {application/json: {schema: {$ref: '#/components/schemas/WebhookEndpoint'}}}
        '401': {$ref: '#/components/responses/Problem'}
        '403': {$ref: '#/components/responses/Problem'}
        '422': {$ref: '#/components/responses/Problem'}
        '503': {$ref: '#/components/responses/Problem'}
        '404': {$ref: '#/components/responses/Problem'}
    put:
      operationId: updateWebhookEndpoint
      tags: [webhook-endpoints]
      description: "Without eventTypes the endpoint gets every type that it is allowed, and without headers it loses its headers. secret, match, transform, batchSize, tls and oauth are kept if left out; other settings return to their defaults. The answer's warnings name what was removed."
      summary: "Put other settings in the place of its own; what is given as it is shown stays what it was, and so does the secret if none is given"
      x-permission: outbox:webhook-endpoint:update
      parameters:
        - {$ref: '#/components/parameters/Id'}
        - {$ref: '#/components/parameters/IfMatch'}
        - {$ref: '#/components/parameters/IdempotencyKeyHeader'}
      requestBody:
        required: true
        content: {application/json: {schema: {$ref: '#/components/schemas/WebhookEndpointInput'}}}
      responses:
        '200':
          description: "The endpoint afterwards"
          headers: {ETag: {$ref: '#/components/headers/ETag'}}
          content: {application/json: {schema: {$ref: '#/components/schemas/WebhookEndpoint'}}}
        '401': {$ref: '#/components/responses/Problem'}
        '403': {$ref: '#/components/responses/Problem'}
        '422': {$ref: '#/components/responses/Problem'}
        '503': {$ref: '#/components/responses/Problem'}
        '404': {$ref: '#/components/responses/Problem'}
        '409': {$ref: '#/components/responses/Problem'}
        '412': {$ref: '#/components/responses/Problem'}
        '413': {$ref: '#/components/responses/Problem'}
        '415': {$ref: '#/components/responses/Problem'}
    delete:
      operationId: deleteWebhookEndpoint
      tags: [webhook-endpoints]
      summary: "Remove it with its failures, dead letters and log of requests; what of it waits is not sent"
      x-permission: outbox:webhook-endpoint:update
      parameters:
        - {$ref: '#/components/parameters/Id'}
        - {$ref: '#/components/parameters/IfMatch'}
        - {$ref: '#/components/parameters/IdempotencyKeyHeader'}
      responses:
        '200':
          description: "The endpoint that was removed"
          content: {application/json: {schema: {$ref: '#/components/schemas/WebhookEndpoint'}}}
        '401': {$ref: '#/components/responses/Problem'}
        '403': {$ref: '#/components/responses/Problem'}
        '422': {$ref: '#/components/responses/Problem'}
        '503': {$ref: '#/components/responses/Problem'}
        '404': {$ref: '#/components/responses/Problem'}
        '409': {$ref: '#/components/responses/Problem'}
        '412': {$ref: '#/components/responses/Problem'}
        '413': {$ref: '#/components/responses/Problem'}
        '415': {$ref: '#/components/responses/Problem'}
  /api/v1/admin/outbox/webhook-endpoints/{id}/enable:
    post:
      operationId: enableWebhookEndpoint
      tags: [webhook-endpoints]
      summary: "Let it take events again, those that have waited first"
      x-permission: outbox:webhook-endpoint:update
      parameters:
        - {$ref: '#/components/parameters/Id'}
        - {$ref: '#/components/parameters/IfMatch'}
        - {$ref: '#/components/parameters/IdempotencyKeyHeader'}
      requestBody:
        required: false
        content: {application/json: {schema: {$ref: '#/components/schemas/Action'}}}
      responses:
        '200':
          description: "The endpoint afterwards"
          headers: {ETag: {$ref: '#/components/headers/ETag'}}
          content: {application/json: {schema: {$ref: '#/components/schemas/WebhookEndpoint'}}}
        '401': {$ref: '#/components/responses/Problem'}
        '403': {$ref: '#/components/responses/Problem'}
        '422': {$ref: '#/components/responses/Problem'}
        '503': {$ref: '#/components/responses/Problem'}
        '404': {$ref: '#/components/responses/Problem'}
        '409': {$ref: '#/components/responses/Problem'}
        '412': {$ref: '#/components/responses/Problem'}
        '413': {$ref: '#/components/responses/Problem'}
        '415': {$ref: '#/components/responses/Problem'}
  /api/v1/admin/outbox/webhook-endpoints/{id}/disable:
    post:
      operationId: disableWebhookEndpoint
      tags: [webhook-endpoints]
      summary: "Keep its events back until it is enabled"
      x-permission: outbox:webhook-endpoint:update
      parameters:
        - {$ref: '#/components/parameters/Id'}
        - {$ref: '#/components/parameters/IfMatch'}
        - {$ref: '#/components/parameters/IdempotencyKeyHeader'}
      requestBody:
        required: false
        content: {application/json: {schema: {$ref: '#/components/schemas/Action'}}}
      responses:
        '200':
          description: "The endpoint afterwards"
          headers: {ETag: {$ref: '#/components/headers/ETag'}}
          content: {application/json: {schema: {$ref: '#/components/schemas/WebhookEndpoint'}}}
        '401': {$ref: '#/components/responses/Problem'}
        '403': {$ref: '#/components/responses/Problem'}
        '422': {$ref: '#/components/responses/Problem'}
        '503': {$ref: '#/components/responses/Problem'}
        '404': {$ref: '#/components/responses/Problem'}
        '409': {$ref: '#/components/responses/Problem'}
        '412': {$ref: '#/components/responses/Problem'}
        '413': {$ref: '#/components/responses/Problem'}
        '415': {$ref: '#/components/responses/Problem'}
  /api/v1/admin/outbox/webhook-endpoints/{id}/rotate:
    post:
      operationId: rotateWebhookSecret
      tags: [webhook-endpoints]
      summary: "Give it a new secret; requests are signed with the old one, too, for a while"
      x-permission: outbox:webhook-endpoint:update
      parameters:
        - {$ref: '#/components/parameters/Id'}
        - {$ref: '#/components/parameters/IfMatch'}
        - {$ref: '#/components/parameters/IdempotencyKeyHeader'}
      requestBody:
        required: true
        content: {application/json: {schema: {$ref: '#/components/schemas/WebhookRotation'}}}
      responses:
        '200':
          description: "The endpoint afterwards"
          headers: {ETag: {$ref: '#/components/headers/ETag'}}
          content: {application/json: {schema: {$ref: '#/components/schemas/WebhookEndpoint'}}}
        '401': {$ref: '#/components/responses/Problem'}
        '403': {$ref: '#/components/responses/Problem'}
        '422': {$ref: '#/components/responses/Problem'}
        '503': {$ref: '#/components/responses/Problem'}
        '404': {$ref: '#/components/responses/Problem'}
        '409': {$ref: '#/components/responses/Problem'}
        '412': {$ref: '#/components/responses/Problem'}
        '413': {$ref: '#/components/responses/Problem'}
        '415': {$ref: '#/components/responses/Problem'}
  /api/v1/admin/outbox/webhook-endpoints/{id}/ping:
    post:
      operationId: pingWebhookEndpoint
      tags: [webhook-endpoints]
      summary: "Send it an event of type webhook.ping, also if it is disabled"
      x-permission: outbox:webhook-endpoint:update
      parameters:
        - {$ref: '#/components/parameters/Id'}
        - {$ref: '#/components/parameters/IdempotencyKeyHeader'}
      requestBody:
        required: false
        content: {application/json: {schema: {$ref: '#/components/schemas/Action'}}}
      responses:
        '200':
          description: "What became of it"
          content: {application/json: {schema: {$ref: '#/components/schemas/WebhookAttempt'}}}
        '401': {$ref: '#/components/responses/Problem'}
        '403': {$ref: '#/components/responses/Problem'}
        '422': {$ref: '#/components/responses/Problem'}
        '503': {$ref: '#/components/responses/Problem'}
        '404': {$ref: '#/components/responses/Problem'}
        '409': {$ref: '#/components/responses/Problem'}
        '413': {$ref: '#/components/responses/Problem'}
        '415': {$ref: '#/components/responses/Problem'}
  /api/v1/admin/outbox/webhook-endpoints/{id}/deliveries:
    get:
      operationId: listWebhookDeliveries
      tags: [webhook-endpoints]
      summary: "The latest requests to it, newest first: 1000 of the last 7 days"
      x-permission: outbox:webhook-endpoint:view
      parameters:
        - {$ref: '#/components/parameters/Id'}
        - {$ref: '#/components/parameters/Limit'}
        - {$ref: '#/components/parameters/Cursor'}
      responses:
        '200':
          description: "The page"
          content: {application/json: {schema: {$ref: '#/components/schemas/WebhookAttemptPage'}}}
        '401': {$ref: '#/components/responses/Problem'}
        '403': {$ref: '#/components/responses/Problem'}
        '422': {$ref: '#/components/responses/Problem'}
        '503': {$ref: '#/components/responses/Problem'}
        '404': {$ref: '#/components/responses/Problem'}
  /api/v1/admin/outbox/webhook-endpoints/{id}/redeliver:
    post:
      operationId: redeliverToWebhookEndpoint
      tags: [webhook-endpoints]
      summary: "Send it one event once more, whatever became of it there; nobody else is sent it"
      x-permission: outbox:webhook-endpoint:update
      parameters:
        - {$ref: '#/components/parameters/Id'}
        - {$ref: '#/components/parameters/IdempotencyKeyHeader'}
      requestBody:
        required: true
        content: {application/json: {schema: {$ref: '#/components/schemas/WebhookRedelivery'}}}
      responses:
        '200':
          description: "It is on its way"
          content: {application/json: {schema: {$ref: '#/components/schemas/WebhookRedelivered'}}}
        '401': {$ref: '#/components/responses/Problem'}
        '403': {$ref: '#/components/responses/Problem'}
        '422': {$ref: '#/components/responses/Problem'}
        '503': {$ref: '#/components/responses/Problem'}
        '404': {$ref: '#/components/responses/Problem'}
        '409': {$ref: '#/components/responses/Problem'}
        '413': {$ref: '#/components/responses/Problem'}
        '415': {$ref: '#/components/responses/Problem'}
  /api/v1/admin/outbox/webhook-endpoints/{id}/replay:
    post:
      operationId: replayToWebhookEndpoint
      tags: [webhook-endpoints]
      summary: "Send it the events of a time range again, or only its exhausted ones; a job does it"
      x-permission: outbox:webhook-endpoint:update
      parameters:
        - {$ref: '#/components/parameters/Id'}
        - {$ref: '#/components/parameters/IdempotencyKeyHeader'}
      requestBody:
        required: true
        content: {application/json: {schema: {$ref: '#/components/schemas/WebhookReplay'}}}
      responses:
        '200':
          description: "With dryRun: what would be sent; nothing was done"
          content: {application/json: {schema: {$ref: '#/components/schemas/BatchPreview'}}}
        '202':
          description: "The job is at work; its address is in Location"
          content: {application/json: {schema: {$ref: '#/components/schemas/Job'}}}
        '401': {$ref: '#/components/responses/Problem'}
        '403': {$ref: '#/components/responses/Problem'}
        '422': {$ref: '#/components/responses/Problem'}
        '503': {$ref: '#/components/responses/Problem'}
        '404': {$ref: '#/components/responses/Problem'}
        '409': {$ref: '#/components/responses/Problem'}
        '413': {$ref: '#/components/responses/Problem'}
        '415': {$ref: '#/components/responses/Problem'}
        '429': {$ref: '#/components/responses/Problem'}
  /api/v1/admin/outbox/webhook-endpoints/{id}/stats:
    get:
      operationId: getWebhookStats
      tags: [webhook-endpoints]
      summary: "Success rate and latency of its latest requests, at most 1000"
      x-permission: outbox:webhook-endpoint:view
      parameters:
        - {$ref: '#/components/parameters/Id'}
      responses:
        '200':
          description: "The figures"
          content: {application/json: {schema: {$ref: '#/components/schemas/WebhookStats'}}}
        '401': {$ref: '#/components/responses/Problem'}
        '403': {$ref: '#/components/responses/Problem'}
        '422': {$ref: '#/components/responses/Problem'}
        '503': {$ref: '#/components/responses/Problem'}
        '404': {$ref: '#/components/responses/Problem'}
  /api/v1/admin/outbox/webhook-deliveries:
    get:
      operationId: searchWebhookDeliveries
      tags: [webhook-endpoints]
      summary: "Search the requests to all endpoints, newest first. A page may be short or empty though it has a nextCursor"
      x-permission: outbox:webhook-endpoint:view
      parameters:
        - {$ref: '#/components/parameters/DeliveryEndpoint'}
        - {$ref: '#/components/parameters/DeliveryOutcome'}
        - {$ref: '#/components/parameters/DeliveryStatus'}
        - {$ref: '#/components/parameters/DeliveryEvent'}
        - {$ref: '#/components/parameters/DeliveryType'}
        - {$ref: '#/components/parameters/DeliveryFrom'}
        - {$ref: '#/components/parameters/DeliveryTo'}
        - {$ref: '#/components/parameters/Limit'}
        - {$ref: '#/components/parameters/Cursor'}
      responses:
        '200':
          description: "The page"
          content: {application/json: {schema: {$ref: '#/components/schemas/WebhookAttemptPage'}}}
        '401': {$ref: '#/components/responses/Problem'}
        '403': {$ref: '#/components/responses/Problem'}
        '422': {$ref: '#/components/responses/Problem'}
        '503': {$ref: '#/components/responses/Problem'}
        '404': {$ref: '#/components/responses/Problem'}
  /api/v1/admin/outbox/contracts/fields:
    get:
      operationId: getTypeFields
      tags: [topics]
      summary: "The fields of an event type, and the subscriptions that read each"
      x-permission: outbox:subscription:view
      parameters:
        - {$ref: '#/components/parameters/FieldsOfType'}
      responses:
        '200':
          description: "The fields; none if no shape of the type is known"
          content: {application/json: {schema: {$ref: '#/components/schemas/TypeFields'}}}
        '401': {$ref: '#/components/responses/Problem'}
        '403': {$ref: '#/components/responses/Problem'}
        '422': {$ref: '#/components/responses/Problem'}
        '503': {$ref: '#/components/responses/Problem'}
  /api/v1/admin/outbox/contracts/asyncapi:
    post:
      operationId: exportContracts
      x-read-only: true
      tags: [topics]
      summary: "The mesh, or one service, as an AsyncAPI 3.0 document"
      description: "If an outbox does not answer, `info.x-incomplete` names it."
      x-permission: outbox:subscription:view
      requestBody:
        required: true
        content: {application/json: {schema: {$ref: '#/components/schemas/ContractExportRequest'}}}
      responses:
        '200':
          description: "The document"
          content: {application/json: {schema: {$ref: '#/components/schemas/AsyncAPI'}}}
        '401': {$ref: '#/components/responses/Problem'}
        '403': {$ref: '#/components/responses/Problem'}
        '422': {$ref: '#/components/responses/Problem'}
        '503': {$ref: '#/components/responses/Problem'}
        '404': {$ref: '#/components/responses/Problem'}
        '413': {$ref: '#/components/responses/Problem'}
        '415': {$ref: '#/components/responses/Problem'}
  /api/v1/admin/outbox/webhook-event-types:
    get:
      operationId: listWebhookEventTypes
      tags: [webhook-endpoints]
      summary: "The catalogue of event types, by name"
      x-permission: outbox:webhook-endpoint:view
      responses:
        '200':
          description: "All of them"
          content: {application/json: {schema: {$ref: '#/components/schemas/WebhookEventTypeList'}}}
        '401': {$ref: '#/components/responses/Problem'}
        '403': {$ref: '#/components/responses/Problem'}
        '422': {$ref: '#/components/responses/Problem'}
        '503': {$ref: '#/components/responses/Problem'}
  /api/v1/admin/outbox/webhook-event-types/{id}:
    put:
      operationId: putWebhookEventType
      tags: [webhook-endpoints]
      summary: "Add the event type of that name to the catalogue, or replace it"
      x-permission: outbox:webhook-endpoint:update
      parameters:
        - {$ref: '#/components/parameters/Id'}
        - {$ref: '#/components/parameters/IdempotencyKeyHeader'}
      requestBody:
        required: true
        content: {application/json: {schema: {$ref: '#/components/schemas/WebhookEventTypeInput'}}}
      responses:
        '200':
          description: "The type"
          content: {application/json: {schema: {$ref: '#/components/schemas/WebhookEventType'}}}
        '401': {$ref: '#/components/responses/Problem'}
        '403': {$ref: '#/components/responses/Problem'}
        '422': {$ref: '#/components/responses/Problem'}
        '503': {$ref: '#/components/responses/Problem'}
        '409': {$ref: '#/components/responses/Problem'}
        '413': {$ref: '#/components/responses/Problem'}
        '415': {$ref: '#/components/responses/Problem'}
    delete:
      operationId: deleteWebhookEventType
      tags: [webhook-endpoints]
      summary: "Remove an event type from the catalogue; a tenant's endpoint then gets it only if an operator has named it"
      x-permission: outbox:webhook-endpoint:update
      parameters:
        - {$ref: '#/components/parameters/Id'}
        - {$ref: '#/components/parameters/IdempotencyKeyHeader'}
      responses:
        '200':
          description: "What it was"
          content: {application/json: {schema: {$ref: '#/components/schemas/WebhookEventType'}}}
        '401': {$ref: '#/components/responses/Problem'}
        '403': {$ref: '#/components/responses/Problem'}
        '422': {$ref: '#/components/responses/Problem'}
        '503': {$ref: '#/components/responses/Problem'}
        '404': {$ref: '#/components/responses/Problem'}
        '409': {$ref: '#/components/responses/Problem'}
  /api/v1/admin/outbox/webhook-asyncapi:
    get:
      operationId: getWebhookAsyncAPI
      tags: [webhook-endpoints]
      summary: "The catalogue as an AsyncAPI 3.0 document"
      x-permission: outbox:webhook-endpoint:view
      responses:
        '200':
          description: "The document"
          content: {application/json: {schema: {$ref: '#/components/schemas/AsyncAPI'}}}
        '401': {$ref: '#/components/responses/Problem'}
        '403': {$ref: '#/components/responses/Problem'}
        '422': {$ref: '#/components/responses/Problem'}
        '503': {$ref: '#/components/responses/Problem'}
  /api/v1/admin/outbox/audit:
    get:
      operationId: listAudit
      tags: [audit]
      summary: "Who did what, when, and with which outcome, newest first"
      x-permission: outbox:audit:view
      parameters:
        - {$ref: '#/components/parameters/Limit'}
        - {$ref: '#/components/parameters/Cursor'}
        - {$ref: '#/components/parameters/Actor'}
        - {$ref: '#/components/parameters/Target'}
        - {$ref: '#/components/parameters/Outcome'}
        - {$ref: '#/components/parameters/AuditFrom'}
        - {$ref: '#/components/parameters/AuditTo'}
      responses:
        '200':
          description: "The page"
          content: {application/json: {schema: {$ref: '#/components/schemas/AuditPage'}}}
        '401': {$ref: '#/components/responses/Problem'}
        '403': {$ref: '#/components/responses/Problem'}
        '422': {$ref: '#/components/responses/Problem'}
        '503': {$ref: '#/components/responses/Problem'}
  /api/v1/admin/outbox/audit/export:
    get:
      operationId: exportAudit
      tags: [audit]
      summary: "All audit entries that match, as a file"
      x-permission: outbox:audit:view
      parameters:
        - {$ref: '#/components/parameters/FormatOfExport'}
        - {$ref: '#/components/parameters/Actor'}
        - {$ref: '#/components/parameters/Target'}
        - {$ref: '#/components/parameters/Outcome'}
        - {$ref: '#/components/parameters/AuditFrom'}
        - {$ref: '#/components/parameters/AuditTo'}
      responses:
        '200': {$ref: '#/components/responses/Export'}
        '401': {$ref: '#/components/responses/Problem'}
        '403': {$ref: '#/components/responses/Problem'}
        '422': {$ref: '#/components/responses/Problem'}
        '429': {$ref: '#/components/responses/Problem'}
        '503': {$ref: '#/components/responses/Problem'}
  /api/v1/admin/outbox/trace/{id}/tree:
    get:
      operationId: traceTree
      tags: [trace]
      summary: "The requests in which an id occurs, each as a tree of events, their handlers, and the events that those wrote"
      description: >-
        Shows the latest 10 traces, and of each up to 200 written, 200 published and 200 scheduled events for each outbox.
        Of a request it shows the id's own steps, and those that led to them. With outbox=* the tree crosses all outboxes.
      x-permission: outbox:event:view
      parameters:
        - {$ref: '#/components/parameters/TraceKey'}
        - {$ref: '#/components/parameters/TraceIds'}
      responses:
        '200':
          description: "The steps, depth first"
          content: {application/json: {schema: {$ref: '#/components/schemas/TraceTree'}}}
        '401': {$ref: '#/components/responses/Problem'}
        '403': {$ref: '#/components/responses/Problem'}
        '422': {$ref: '#/components/responses/Problem'}
        '503': {$ref: '#/components/responses/Problem'}
        '404': {$ref: '#/components/responses/Problem'}
  /api/v1/admin/outbox/trace/{id}:
    get:
      operationId: trace
      tags: [trace]
      summary: "The whole life of one id (event, key, aggregate, trace, command, saga), in order of time"
      x-permission: outbox:event:view
      parameters:
        - {$ref: '#/components/parameters/TraceKey'}
      responses:
        '200':
          description: "What is known"
          content: {application/json: {schema: {$ref: '#/components/schemas/Trace'}}}
        '401': {$ref: '#/components/responses/Problem'}
        '403': {$ref: '#/components/responses/Problem'}
        '422': {$ref: '#/components/responses/Problem'}
        '503': {$ref: '#/components/responses/Problem'}
        '404': {$ref: '#/components/responses/Problem'}
components:
  securitySchemes:
    token: {type: http, scheme: bearer, description: A token made by jetmesh token create}
  headers:
    ETag: {description: The record's version, schema: {type: string}}
  responses:
    Export:
      description: The file, streamed. If a later part cannot be read, the connection is dropped before the last chunk
      content: {text/csv: {schema: {type: string}}, application/jsonl: {schema: {type: string}}}
    Problem:
      description: What went wrong and what to do
      content: {application/problem+json: {schema: {$ref: '#/components/schemas/Problem'}}}
  parameters:
    InOutbox: {name: outbox, in: query, description: 'the name or id of the outbox that runs the operation; default: this server''s. 404 no_such_outbox if the mesh has none of that name, 503 if it does not answer. * means all outboxes, for listEvents, countEvents, listServices, listSubscriptions, getSubscription, listPublishedEvents, getEvent, getPublishedEvent, getSaga, getFlow, getOverview, listRelays, getDoctorReport, eraseAggregate, trace, and where an operation says so', schema: {type: string, minLength: 1, maxLength: 200}}
    Tenant: {name: tenant, in: query, description: 'only the endpoints of this tenant', schema: {type: string, minLength: 1}}
    Emptied: {name: emptied, in: query, description: 'confirms that the read models of a waiting rebuild are empty: the subscription''s rebuildId, or * for any rebuild. Without it, or after a further rebuild, the answer is 409 rebuild_waits', schema: {type: string}}
    MapFocus: {name: focus, in: query, description: 'the exact name of a service, event type, subscription or consumer', schema: {type: string, minLength: 1, maxLength: 200}}
    MapSearch: {name: search, in: query, description: 'a part of such a name, in any letter case', schema: {type: string, minLength: 1, maxLength: 200}}
    WithoutFlows: {name: withoutFlows, in: query, description: 'leave out the deadlines of flows, and the events that they keep', schema: {type: boolean}}
    MapFlagged: {name: flagged, in: query, description: 'only types that are unhandled, or that have an idle handler', schema: {type: boolean}}
    MapByService: {name: byService, in: query, description: 'group subscriptions by the services of GET services, where those are known', schema: {type: boolean}}
    DeliveryEndpoint: {name: endpointId, in: query, schema: {type: string, minLength: 1, maxLength: 128}}
    DeliveryOutcome: {name: outcome, in: query, description: 'failed searches the log of failures, which reaches further back', schema: {type: string, pattern: '^(succeeded|failed)$'}}
    DeliveryStatus: {name: status, in: query, description: 'of the answer', schema: {type: integer, minimum: 100, maximum: 999}}
    DeliveryEvent: {name: eventId, in: query, schema: {type: string, minLength: 1, maxLength: 64}}
    DeliveryType: {name: eventType, in: query, schema: {type: string, minLength: 1, maxLength: 128}}
    DeliveryFrom: {name: from, in: query, description: 'started at this time or later', schema: {type: string, format: date-time}}
    DeliveryTo: {name: to, in: query, description: 'started before this time', schema: {type: string, format: date-time}}
    Id: {name: id, in: path, required: true, schema: {type: string, minLength: 1, maxLength: 128}}
    WaitSubscriber: {name: subscriber, in: query, description: 'of a published event; default: all that had subscribed when it entered the log', schema: {type: string, minLength: 1, maxLength: 64}}
    WaitSeconds: {name: seconds, in: query, description: "how long to wait at most; the server's request timeout also applies", schema: {type: integer, minimum: 1, maximum: 25, default: 5}}
    ScheduledId: {name: id, in: query, description: of one event, schema: {type: string, minLength: 1, maxLength: 128}}
    Seq: {name: seq, in: path, required: true, schema: {type: integer, format: int64, minimum: 1}}
    Name: {name: name, in: path, required: true, schema: {type: string, minLength: 1, maxLength: 64, pattern: '^[A-Za-z0-9_-]+$'}}
    TraceKey: {name: id, in: path, required: true, description: 'Event id, idempotency key, aggregate id, an aggregate as type/id, trace id, command id or saga id, percent-encoded', schema: {type: string, minLength: 1, maxLength: 512}}
    IfMatch: {name: If-Match, in: header, description: 'Do it only if the record still has this ETag', schema: {type: string, maxLength: 128}}
    IdempotencyKeyHeader: {name: Idempotency-Key, in: header, description: 'A repeated request with the same key gets the first one''s answer. Quotes around it are no part of it', schema: {type: string, minLength: 1, maxLength: 128, pattern: '^[A-Za-z0-9._@:/-]+$'}}
    Limit: {name: limit, in: query, schema: {type: integer, minimum: 1, maximum: 200, default: 50}}
    Cursor: {name: cursor, in: query, description: nextCursor of the page before, schema: {type: string, maxLength: 8192}}
    Status: {name: status, in: query, schema: {$ref: '#/components/schemas/EventStatus'}}
    Statuses: {name: status, in: query, description: may be repeated, schema: {type: array, minItems: 1, maxItems: 5, items: {$ref: '#/components/schemas/EventStatus'}}}
    EventStates: {name: state, in: query, description: may be repeated, schema: {type: array, minItems: 1, maxItems: 7, items: {$ref: '#/components/schemas/EventState'}}}
    EventTenant: {name: tenant, in: query, description: 'the exact value of the header tenant. No index has it: follow nextCursor past short and empty pages', schema: {type: string, minLength: 1}}
    Consumers: {name: consumer, in: query, description: may be repeated, schema: {type: array, minItems: 1, maxItems: 100, items: {type: string, minLength: 1, maxLength: 64}}}
    EventTypes: {name: eventType, in: query, description: may be repeated, schema: {type: array, minItems: 1, maxItems: 100, items: {type: string, minLength: 1, maxLength: 128}}}
    AggregateTypes: {name: aggregateType, in: query, description: may be repeated, schema: {type: array, minItems: 1, maxItems: 100, items: {type: string, minLength: 1, maxLength: 256}}}
    ErrorCodes: {name: errorCode, in: query, description: of the last failure; may be repeated, schema: {type: array, minItems: 1, maxItems: 100, items: {type: string, minLength: 1, maxLength: 256}}}
    Fingerprints: {name: fingerprint, in: query, description: of a failure group; may be repeated, schema: {type: array, minItems: 1, maxItems: 100, items: {type: string, pattern: '^[0-9a-f]{16}$'}}}
    Variants: {name: variant, in: query, description: 'key of a failure group''s variant; may be repeated', schema: {type: array, minItems: 1, maxItems: 100, items: {type: string, pattern: '^(none|[0-9A-Z./]{1,100})$'}}}
    # Pointers keep the Go type ListDeadLettersParams comparable.
    LetterFingerprints: {name: fingerprint, in: query, description: of a failure group; may be repeated, schema: {type: array, x-go-type-skip-optional-pointer: false, minItems: 1, maxItems: 100, items: {type: string, pattern: '^[0-9a-f]{16}$'}}}
    LetterSource: {name: source, in: query, description: 'id or name of the outbox that has the events. Dead letters belong to the whole mesh, so the parameter outbox does not narrow them', schema: {type: string, minLength: 1, maxLength: 128}}
    LetterVariants: {name: variant, in: query, description: 'key of a failure group''s variant; may be repeated', schema: {type: array, x-go-type-skip-optional-pointer: false, minItems: 1, maxItems: 100, items: {type: string, pattern: '^(none|[0-9A-Z./]{1,100})$'}}}
    LatestLetters: {name: latest, in: query, description: 'leave out a dead letter if its event has a later one at the same subscription', schema: {type: boolean}}
    ErrorText: {name: errorText, in: query, description: 'part of the last error''s message, in any case; no character is a wildcard', schema: {type: string, minLength: 1, maxLength: 256}}
    AuditFrom: {name: from, in: query, description: inclusive, schema: {type: string, format: date-time, pattern: '^(19[7-9][0-9]|2[0-9]{3})-'}}
    AuditTo: {name: to, in: query, description: exclusive, schema: {type: string, format: date-time, pattern: '^(19[7-9][0-9]|2[0-9]{3})-'}}
    Exhausted: {name: exhausted, in: query, description: 'true: failed, and waiting for an operator; false: failed, and another attempt is planned', schema: {type: boolean, x-go-type-skip-optional-pointer: false}}
    SampleId: {name: sampleId, in: query, required: true, description: of the group, schema: {type: string, minLength: 1, maxLength: 64}}
    SkippedGroup: {name: fingerprint, in: query, required: true, description: of a group of skipped events in this outbox, schema: {type: string, pattern: '^[0-9a-f]{16}$'}}
    SubscriptionOfGroup: {name: subscription, in: query, description: 'of the group, if it has one', schema: {type: string, maxLength: 128}}
    Planned: {name: planned, in: query, description: 'true: postponed by their handler; false: the other failed or skipped events', schema: {type: boolean, x-go-type-skip-optional-pointer: false}}
    FailedFrom: {name: failedFrom, in: query, description: 'of the last failure, inclusive', schema: {type: string, format: date-time, pattern: '^(19[7-9][0-9]|2[0-9]{3})-'}}
    FormatOfExport: {name: format, in: query, required: true, schema: {$ref: '#/components/schemas/ExportFormat'}}
    WithPayloads: {name: payloads, in: query, description: include payloads and headers, schema: {type: boolean, x-go-type-skip-optional-pointer: false}}
    SortOfEvents: {name: sort, in: query, description: 'created: the newest event first; failed: the latest failure first', schema: {type: string, enum: [created, failed], default: created}}
    StatusOfCommand: {name: status, in: query, schema: {$ref: '#/components/schemas/CommandStatus'}}
    OutcomeOfSaga: {name: outcome, in: query, schema: {$ref: '#/components/schemas/SagaOutcome'}}
    FlowWaiting:
      name: waiting
      in: query
      description: 'only unfinished flows that have waited at least this long, such as 0s or 36h; the longest wait first'
      schema: {type: string, minLength: 1, maxLength: 64}
    StateOfFlow: {name: state, in: query, schema: {$ref: '#/components/schemas/FlowFilter'}}
    FlowName: {name: name, in: query, description: of the definition, schema: {type: string, minLength: 1, maxLength: 64}}
    SagaName: {name: name, in: query, description: of what is executed, schema: {type: string, minLength: 1, maxLength: 256}}
    Consumer: {name: consumer, in: query, schema: {type: string, minLength: 1, maxLength: 64}}
    EventType: {name: eventType, in: query, schema: {type: string, minLength: 1, maxLength: 128}}
    FieldsOfType: {name: eventType, in: query, required: true, schema: {type: string, minLength: 1, maxLength: 128}}
    CommandType: {name: commandType, in: query, schema: {type: string, minLength: 1, maxLength: 128}}
    AggregateType: {name: aggregateType, in: query, schema: {type: string, minLength: 1, maxLength: 256}}
    AggregateId: {name: aggregateId, in: query, schema: {type: string, minLength: 1, maxLength: 256}}
    IdempotencyKey: {name: idempotencyKey, in: query, schema: {type: string, minLength: 1, maxLength: 128}}
    TraceIds: {name: traceId, in: query, description: 'also show this trace, with all its steps; may be repeated. With outbox=*, naming the id''s traces saves a round of requests', schema: {type: array, minItems: 1, maxItems: 10, items: {type: string, minLength: 1, maxLength: 128}}}
    TraceId: {name: traceId, in: query, schema: {type: string, minLength: 1, maxLength: 128}}
    CreatedFrom: {name: createdFrom, in: query, description: inclusive, schema: {type: string, format: date-time, pattern: '^(19[7-9][0-9]|2[0-9]{3})-'}}
    CreatedTo: {name: createdTo, in: query, description: exclusive, schema: {type: string, format: date-time, pattern: '^(19[7-9][0-9]|2[0-9]{3})-'}}
    WrittenFrom: {name: writtenFrom, in: query, description: 'inclusive. Compares with writtenAt, or with createdAt if that is absent', schema: {type: string, format: date-time, pattern: '^(19[7-9][0-9]|2[0-9]{3})-'}}
    WrittenTo: {name: writtenTo, in: query, description: 'exclusive. No index has it: follow nextCursor past short and empty pages', schema: {type: string, format: date-time, pattern: '^(19[7-9][0-9]|2[0-9]{3})-'}}
    PayloadText: {name: payloadText, in: query, description: 'part of the payload as the caller may see it, in any case. A page searches for half a second, and up to 16 MiB: follow nextCursor past short and empty pages. Scheduled events never match', schema: {type: string, minLength: 1, maxLength: 256}}
    SubscriptionName: {name: subscription, in: query, schema: {type: string, minLength: 1, maxLength: 64}}
    ChartRange: {name: range, in: query, description: 'in steps of 1 minute, 10 minutes or 1 hour', schema: {type: string, enum: [1h, 24h, 7d], x-enum-varnames: [ChartRangeHour, ChartRangeDay, ChartRangeWeek], default: 1h}}
    Minutes: {name: minutes, in: query, description: 'how many of the last ones', schema: {type: integer, minimum: 1, maximum: 360, default: 60}}
    Actor: {name: actor, in: query, description: the token's name, schema: {type: string, minLength: 1, maxLength: 128}}
    Target: {name: target, in: query, description: id of what was acted on, schema: {type: string, minLength: 1, maxLength: 256}}
    Outcome: {name: outcome, in: query, schema: {type: string, enum: [ok, refused, failed]}}
  schemas:
    Problem:
      type: object
      required: [type, title, status, code]
      properties:
        type: {type: string}
        title: {type: string}
        status: {type: integer}
        detail: {type: string}
        code:
          type: string
          description: >-
            Stable: invalid_request, unknown_field, body_too_large, unsupported_media_type, invalid_cursor, unauthenticated,
            permission_denied, cross_site, not_found, no_such_path, no_such_outbox, method_not_allowed, illegal_transition, conflict, precondition_failed,
            idempotency_key_reused, idempotency_key_in_use, key_taken, rebuild_waits, unavailable, timeout, too_many_requests, internal
        currentStatus: {type: string, description: 'with illegal_transition: the status that was found'}
        existingId: {type: string, description: 'with key_taken: the event or command that has the key'}
        lastAction:
          $ref: '#/components/schemas/AuditEntry'
          description: 'with precondition_failed and illegal_transition: the last operator''s action on the record within a day, if the token may know it'
          x-go-type-skip-optional-pointer: false
        requestId: {type: string}
        errors:
          type: array
          items: {type: object, required: [field, detail], properties: {field: {type: string}, detail: {type: string}}}
        subscribers: {type: array, description: 'with permission_denied: the subscribers to which the permission is limited, if the token has it for some', items: {type: string}}
    EventStatus: {type: string, enum: [pending, dispatching, dispatched, failed, skipped]}
    EventState:
      type: string
      enum: [scheduled, waiting, running, retrying, exhausted, skipped, handled]
      x-enum-varnames: [EventScheduled, EventWaiting, EventRunning, EventRetrying, EventExhausted, EventSkipped, EventHandled]
      description: >-
        The word that people see. waiting: not settled, not failed and not running. running: a process reports that its owner's handler
        has run for a second or more; that report is a few seconds old. An exhausted event stays exhausted, even while a handler hangs on it.
    WaitReason:
      type: object
      description: Why an event waits, by facts that are a few seconds old. subscription, service, by and the until of paused need outbox:subscription:view
      required: [code, text]
      properties:
        code:
          type: string
          description: >-
            no_relay; no_subscription: none takes its consumer; no_process; paused: its subscription is, or its endpoint is disabled; earlier_event: of its aggregate;
            queued: nothing is wrong, or handlers are slow; unknown: NATS does not answer;
            postponed: its state is retrying, but it has not failed. Its handler has postponed it, and errorMessage is the reason. More codes may be added.
        text: {type: string, description: in a sentence or two}
        subscription: {type: string, description: the owner of its consumer}
        service: {type: string, description: that runs the subscription}
        eventId: {type: string, description: 'of earlier_event; absent if that has just been settled'}
        since: {type: string, format: date-time, description: 'of postponed: its first postponement, or an earlier failure'}
        until: {type: string, format: date-time, description: 'of paused and postponed'}
        by: {type: string, description: 'of paused; absent unless the pause was set through this API'}
        ahead: {type: integer, description: 'of queued: about how many waiting events of its consumer and outbox are older'}
        limit: {type: string, description: 'of queued: what holds the queue back, in a few words. Needs outbox:subscription:view'}
    RunningHandler:
      type: object
      description: A handler that has run for a second or more. Each process reports its 200 longest; a killed process's reports end after 30 s
      required: [eventId, eventType, subscription, instance, since, attempt]
      properties:
        eventId: {type: string}
        eventType: {type: string}
        aggregateType: {type: string}
        aggregateId: {type: string}
        subscription: {type: string}
        instance: {type: string, description: the process}
        since: {type: string, format: date-time}
        attempt: {type: integer}
        pastTimeout: {type: boolean, description: 'the attempt has failed, but the handler ignores its context and still runs'}
        canCancel: {type: boolean, description: 'false for batches and webhooks'}
    CancelAction:
      type: object
      additionalProperties: false
      properties:
        subscription: {type: string, maxLength: 128, description: 'whose run; default: the only one'}
        reason: {type: string, maxLength: 1024}
    CancelledRun:
      type: object
      required: [run, code, text]
      properties:
        run: {$ref: '#/components/schemas/RunningHandler'}
        code:
          type: string
          description: >-
            stopped: the handler returned an error; failed: likewise, but the attempt counts; succeeded: it returned nil; running: it ignores its context; ended: the run had ended already;
            unanswered: the process has not read the request yet. The audit entry has the same code. More codes may be added.
        text: {type: string, description: in a sentence or two}
        ifDead: {$ref: '#/components/schemas/Redelivery', x-go-type-skip-optional-pointer: false}
    Redelivery:
      type: object
      description: 'What becomes of the event if its process has died. Only a retry with the code unanswered has it'
      required: [withinSeconds]
      properties:
        withinSeconds: {type: integer, description: 'from now until NATS delivers the event again, at the latest; 0 if that is due'}
        noProcess: {type: boolean, description: 'no other process runs the subscription, so the event waits for one'}
        ordered: {type: boolean, description: 'the subscription is ordered, so a skip would let later events overtake this one'}
    FailureOrigin:
      type: object
      properties:
        instance: {type: string, description: the process that had all the failures}
        build: {type: string, description: 'the build that had all the failures, if the other processes have another'}
        attempts: {type: integer, description: the failures in the sample}
        text: {type: string, description: in a sentence or two}
    Pace:
      type: object
      description: How fast a subscription's processes work, by their own reports. These are up to 10 s old while half of the slots are busy, and otherwise up to a minute
      required: [slots, busy, perMinute]
      properties:
        slots: {type: integer, description: 'handlers that can run at once, by Concurrency, Limit and the pool'}
        busy: {type: integer, description: 'running handlers, on average over ten seconds'}
        perMinute: {type: integer, description: events handled}
        runSeconds: {type: number, format: double, description: 'mean of the runs that ended in the last minute; absent if none did'}
        earlierRunSeconds: {type: number, format: double, description: 'the same an hour ago, or before the backlog began, as far as it was recorded'}
        earlierAt: {type: string, format: date-time}
        trend: {type: string, description: 'of the backlog in the last five minutes: falling or not-falling; absent if there is none, or it is too new'}
        catchUpSeconds: {type: integer, description: 'until the backlog is gone; without a trend, if no more events arrive'}
        connectionHolders: {type: string, description: 'for people: who holds the shared database connections for which events wait, in one of the processes; absent if none waits'}
    EventCounts:
      type: object
      description: >-
        Events by state. If listed is true, each count is the length of GET events with that state, the same parameter outbox, and the consumers
        of the subscription or service. Except from GET event-counts, the counts are a few seconds old, or up to 20 s in a large backlog,
        and lack scheduled and handled. They are absent if counting has failed.
      required: [waiting, running, retrying, exhausted, skipped, withoutCopy, listed]
      properties:
        scheduled: {type: integer, description: absent if 0}
        waiting: {type: integer, description: 'wherever they wait: in Postgres, in NATS or in a process'}
        running: {type: integer}
        retrying: {type: integer}
        planned: {type: integer, description: 'of retrying: postponed by their handler, which is no failure; absent if 0'}
        exhausted: {type: integer}
        skipped: {type: integer}
        handled: {type: integer, description: absent if 0}
        withoutCopy:
          type: integer
          description: >-
            Published events that wait too, once for each subscriber, but have no copy yet: no relay runs, or the subscriber has 5,000 unsettled copies.
            They are not in waiting, since GET events and bulk actions cannot reach them. GET published-events shows them as not copied.
        listed: {type: boolean, description: 'false for webhook queues, whose events have no rows: no list has what these counts count'}
        atLeast: {type: array, description: 'the names of the counts that may be higher, because counting stopped or an outbox did not answer', items: {type: string}}
        incomplete: {type: boolean, description: 'NATS or Postgres has not answered in time: the counts may be old, and 0 means unknown'}
        asked: {type: array, description: 'of GET event-counts with outbox=*: each outbox, and whether it answered', items: {$ref: '#/components/schemas/OutboxAnswer'}}
    Service:
      type: object
      description: A program, by the name in its mesh.Config. It stays listed while one of its subscriptions exists
      required: [name, subscriptions, consumers, processes, running, health]
      properties:
        name: {type: string, description: 'empty for the subscriptions whose checkpoint names no service, while no process runs them'}
        subscriptions: {type: array, items: {$ref: '#/components/schemas/ServiceSubscription'}}
        consumers: {type: array, description: that its subscriptions own, items: {type: string}}
        processes: {type: array, description: 'the oldest first; none if it is stopped. A killed process stays for 80 s', items: {$ref: '#/components/schemas/ServiceProcess'}}
        running: {type: array, description: 'up to 20, the longest first', items: {$ref: '#/components/schemas/RunningHandler'}}
        states: {$ref: '#/components/schemas/EventCounts', x-go-type-skip-optional-pointer: false}
        tapStates: {$ref: '#/components/schemas/EventCounts', x-go-type-skip-optional-pointer: false, description: 'the queues of webhook endpoints. Taps count in states'}
        health: {$ref: '#/components/schemas/ServiceHealth'}
        withheld: {type: string, description: 'the permission that the token has for none of its subscribers; processes is then empty'}
    ServiceSubscription:
      type: object
      required: [name, kind, health]
      properties:
        name: {type: string}
        kind: {type: string, description: owner or queue}
        states: {$ref: '#/components/schemas/EventCounts', x-go-type-skip-optional-pointer: false}
        health: {$ref: '#/components/schemas/SubscriptionHealth'}
        backlogFall: {type: number, format: double, x-go-type-skip-optional-pointer: false, description: 'by how many events its backlog in this outbox falls in a minute; absent if there is none, or it is too new'}
    ServiceProcess:
      type: object
      required: [instance, startedAt, seenAt, version]
      properties:
        instance: {type: string}
        startedAt: {type: string, format: date-time}
        seenAt: {type: string, format: date-time, description: it reports at least once a minute}
        version: {type: string, description: of jetmesh}
        build: {type: string, description: 'a digest of its executable'}
        stopping: {type: boolean, description: 'it takes no new events, and waits for its handlers'}
    ServiceHealth:
      type: object
      description: that the service is stopped, or else the worst condition of its subscriptions
      required: [state, level]
      properties:
        state: {type: string, description: as in SubscriptionHealth}
        level: {type: string, description: 'ok, notice or attention'}
        text: {type: string, description: 'in a sentence; absent if it is healthy'}
        remedy: {type: string}
        subscription: {type: string, description: 'that has the condition; absent if it concerns the whole service'}
    ServiceList:
      type: object
      required: [items, asOf]
      properties:
        items: {type: array, items: {$ref: '#/components/schemas/Service'}}
        asOf: {type: string, format: date-time}
        asked: {type: array, description: 'with outbox=*: each outbox, and whether it answered', items: {$ref: '#/components/schemas/OutboxAnswer'}}
    CommandStatus: {type: string, enum: [pending, running, succeeded, failed, skipped]}
    MoveAction:
      type: object
      additionalProperties: false
      required: [notBefore]
      properties: {notBefore: {type: string, format: date-time}, reason: {type: string, maxLength: 1024}}
    Action:
      type: object
      additionalProperties: false
      properties: {reason: {type: string, maxLength: 1024}}
    FailAction:
      type: object
      additionalProperties: false
      properties:
        reason: {type: string, maxLength: 1024}
        errorCode: {type: string, minLength: 1, maxLength: 64}
        errorMessage: {type: string, maxLength: 4096}
    ReplayAction:
      type: object
      additionalProperties: false
      properties:
        reason: {type: string, maxLength: 1024}
        resetRetries: {type: boolean, default: false, description: a fresh budget of retries}
    PauseAction:
      type: object
      additionalProperties: false
      required: [until]
      properties:
        until: {type: string, format: date-time, pattern: '^(19[7-9][0-9]|2[0-9]{3})-'}
        reason: {type: string, maxLength: 1024}
    Attempt:
      type: object
      required: [attempt]
      properties:
        generation: {type: integer}
        attempt: {type: integer}
        instance: {type: string}
        startedAt: {type: string, format: date-time}
        durationMs: {type: number}
        outcome: {type: string}
        errorCode: {type: string}
        errorMessage: {type: string}
        stack: {type: string, description: 'of a panic, whose message stands in errorMessage'}
        omittedBefore: {type: integer, description: 'failed attempts right before this one that the list lacks'}
    Freshness:
      type: object
      description: How old the failure ledger's view is that answered
      required: [asOf, complete]
      properties: {asOf: {type: string, format: date-time}, complete: {type: boolean, description: 'false: still being read, or its connection is away'}}
    FailureRecord:
      type: object
      description: What the failure ledger says of an event at one subscription
      required: [subscription, status, generation, retryCount, maxRetries, exhausted]
      properties:
        subscription: {type: string}
        status: {type: string}
        generation: {type: integer}
        retryCount: {type: integer}
        maxRetries: {type: integer}
        exhausted: {type: boolean}
        nextRetryAt: {type: string, format: date-time}
        errorCode: {type: string}
        errorMessage: {type: string}
        decidedBy: {type: string}
        reason: {type: string}
        attempts: {type: array, items: {$ref: '#/components/schemas/Attempt'}}
        updatedAt: {type: string, format: date-time}
    Event:
      type: object
      required: [id, consumer, eventType, status, retryCount, maxRetries, createdAt, updatedAt]
      properties:
        id: {type: string}
        consumer: {type: string}
        eventType: {type: string}
        aggregateType: {type: string}
        aggregateId: {type: string}
        idempotencyKey: {type: string}
        traceId: {type: string}
        status: {$ref: '#/components/schemas/EventStatus'}
        retryCount: {type: integer}
        notBefore: {type: string, format: date-time, description: only of an event that waits in /scheduled-events}
        maxRetries: {type: integer}
        nextRetryAt: {type: string, format: date-time}
        errorCode: {type: string}
        errorMessage: {type: string}
        lockedBy: {type: string}
        lockedAt: {type: string, format: date-time}
        createdAt: {type: string, format: date-time}
        writtenAt: {type: string, format: date-time, description: 'only of a subscriber''s copy: when its event was published. createdAt is when the copy was made'}
        updatedAt: {type: string, format: date-time}
        publishedAt: {type: string, format: date-time}
        duplicateOf: {type: string}
        replacedBy: {type: string, description: id of the edited copy that was written in its place}
        replaces: {type: string, description: id of the event that it is an edited copy of}
        held: {type: boolean, description: 'pending behind an earlier event of its aggregate, because its owner is ordered'}
        heldBy: {type: string, description: 'id of that event; absent if it has just been settled'}
        unowned: {type: boolean, description: 'only taps or webhook endpoints listen to its consumer: no owner has handled it. An owner that starts within its retention gets it'}
        settledAt: {type: string, format: date-time}
        outbox: {type: string, description: 'with outbox=*: the name of its outbox'}
        state: {$ref: '#/components/schemas/EventState'}
        waitReason: {$ref: '#/components/schemas/WaitReason'}
        running: {$ref: '#/components/schemas/RunningHandler'}
        tenant: {type: string, description: the header tenant}
    EventDetail:
      allOf:
        - {$ref: '#/components/schemas/Event'}
        - type: object
          properties:
            withheld: {type: string, description: 'the permission without which payload, headers, errors and attempts are left out'}
            payload: {x-go-type: json.RawMessage, description: 'JSON as it was written, byte for byte'}
            payloadBase64: {type: string, description: a payload that is not JSON}
            payloadHidden: {type: boolean, description: 'the payload is left out, because it is not JSON and cannot be searched for hidden fields'}
            contentType: {type: string}
            headers: {type: object, additionalProperties: {type: string}}
            attempts: {type: array, items: {$ref: '#/components/schemas/Attempt'}}
            records: {type: array, description: 'what failed, by subscription: the owner and the webhook endpoints', items: {$ref: '#/components/schemas/FailureRecord'}}
            deadLetters: {type: array, items: {type: integer, format: int64}}
            publishedId: {type: string, description: id of the published event that this event is a copy of}
            originalId: {type: string, description: 'of the copy for a tap: the id of the event that its handler sees'}
            markedBy: {type: string, description: 'the operator who marked it as handled or failed, if that is its status now'}
            incomplete: {type: array, description: 'the parts that NATS could not supply; the rest comes from Postgres', items: {type: string}}
    EventPage:
      type: object
      required: [items]
      properties:
        items: {type: array, items: {$ref: '#/components/schemas/Event'}}
        nextCursor: {type: string, description: 'absent: the last page'}
        searchedTo: {type: string, format: date-time, description: 'with payloadText: events from before this time are left for nextCursor'}
        freshness: {$ref: '#/components/schemas/Freshness'}
        asked: {type: array, description: 'with outbox=*: each outbox, and whether it answered', items: {$ref: '#/components/schemas/OutboxAnswer'}}
    WaitState:
      type: string
      description: 'waiting, exhausted, skipped, handled, taps-only or no-subscriber. An event is in the first of these that any of its consumers is in'
    WaitResult:
      type: object
      required: [id, state, consumers]
      properties:
        id: {type: string}
        state: {$ref: '#/components/schemas/WaitState'}
        consumers: {type: array, items: {$ref: '#/components/schemas/ConsumerResult'}}
    ConsumerResult:
      type: object
      required: [consumer, state]
      properties:
        consumer: {type: string}
        state: {$ref: '#/components/schemas/WaitState'}
        eventId: {type: string, description: "the event, or the subscriber's copy of it"}
        errorCode: {type: string, description: of the last attempt}
    RecurringEvent:
      type: object
      required: [id, schedule, missed, skipUnsettled, eventType, aggregateType, aggregateId, declaredBy, paused]
      properties:
        id: {type: string, description: its name}
        schedule: {type: string, description: 'a cron expression with its zone, or an interval: 0 3 * * * Europe/Berlin, every 1h0m0s'}
        missed: {type: string, description: 'the events after an outage: one, all or none'}
        skipUnsettled: {type: boolean}
        consumer: {type: string, description: 'absent: the event is published'}
        eventType: {type: string}
        aggregateType: {type: string}
        aggregateId: {type: string}
        declaredBy: {type: string, description: 'code, sql, or nobody if no process has declared it for 3 minutes'}
        declaredAt: {type: string, format: date-time, description: when a process last declared it}
        paused: {type: boolean}
        nextAt: {type: string, format: date-time, description: absent while it is paused or wrong}
        lastAt: {type: string, format: date-time}
        lastEventId: {type: string}
        skipped: {type: integer, description: occurrences since the last event}
        trouble: {type: string, description: 'wrong, late, ahead, skipping, undeclared or contested'}
        problem: {type: string, description: the trouble in a sentence}
        advice: {type: string}
    RecurringEventPage:
      type: object
      required: [items]
      properties:
        items: {type: array, items: {$ref: '#/components/schemas/RecurringEvent'}}
        nextCursor: {type: string, description: 'absent: the last page'}
    PublishedEvent:
      type: object
      required: [id, eventType, aggregateType, aggregateId, createdAt, subscriberCount, states, subscribers]
      properties:
        id: {type: string}
        eventType: {type: string}
        aggregateType: {type: string}
        aggregateId: {type: string}
        idempotencyKey: {type: string}
        traceId: {type: string}
        createdAt: {type: string, format: date-time}
        numberedAt: {type: string, format: date-time, description: 'when the relay gave the event its position; absent while it waits for the relay'}
        position: {type: integer, format: int64}
        contentType: {type: string}
        payload: {x-go-type: json.RawMessage, description: 'JSON as it was published, byte for byte'}
        payloadBase64: {type: string, description: a payload that is not JSON}
        payloadHidden: {type: boolean, description: 'the payload is left out, because it is not JSON and cannot be searched for hidden fields'}
        headers: {type: object, additionalProperties: {type: string}}
        subscriberCount: {type: integer, description: 0 for an event without subscribers}
        states: {type: array, description: 'all subscribers, counted by state', items: {$ref: '#/components/schemas/StateCount'}}
        subscribers: {type: array, description: those that need attention come first, items: {$ref: '#/components/schemas/SubscriberStatus'}}
        outbox: {type: string, description: 'with outbox=*: the name of its outbox'}
        eventStates: {type: array, description: 'the subscribers that have an eventState, counted by it; one that is not copied is waiting', items: {$ref: '#/components/schemas/StateCount'}}
        tenant: {type: string, description: the header tenant}
    PublishedEventPage:
      type: object
      required: [items]
      properties:
        items: {type: array, items: {$ref: '#/components/schemas/PublishedEvent'}}
        nextCursor: {type: string, description: 'absent: the last page'}
        searchedTo: {type: string, format: date-time, description: 'with payloadText: events from before this time are left for nextCursor'}
        asked: {type: array, description: 'with outbox=*: each outbox, and whether it answered', items: {$ref: '#/components/schemas/OutboxAnswer'}}
    StateCount:
      type: object
      required: [state, count]
      properties:
        state: {type: string, description: as in SubscriberStatus}
        count: {type: integer}
        planned: {type: integer, description: 'of count: postponed by their handler, which is no failure; absent if 0'}
    SubscriberStatus:
      type: object
      required: [consumer, state]
      properties:
        consumer: {type: string}
        state:
          type: string
          description: >-
            With a copy: pending, in flight, handled, retrying, exhausted, held, skipped or taps only. Without one: not copied, before start, purged
            or erased. More states may be added.
        removed: {type: boolean, description: an operator has removed the subscriber}
        copyId: {type: string, description: id of the subscriber's event in /events}
        retryCount: {type: integer}
        nextRetryAt: {type: string, format: date-time}
        errorCode: {type: string}
        errorMessage: {type: string, description: its first 500 characters}
        updatedAt: {type: string, format: date-time}
        eventState: {$ref: '#/components/schemas/EventState'}
        waitReason: {$ref: '#/components/schemas/WaitReason'}
        running: {$ref: '#/components/schemas/RunningHandler'}
    EventNew:
      type: object
      additionalProperties: false
      required: [consumer, eventType, aggregateType, aggregateId]
      properties:
        consumer: {type: string, minLength: 1, maxLength: 64}
        eventType: {type: string, minLength: 1, maxLength: 128}
        aggregateType: {type: string, minLength: 1, maxLength: 255}
        aggregateId: {type: string, minLength: 1, maxLength: 255}
        idempotencyKey: {type: string, minLength: 1, maxLength: 128}
        traceId: {type: string, minLength: 1, maxLength: 128}
        notBefore: {type: string, format: date-time, description: until then the event waits in /scheduled-events}
        maxRetries: {type: integer, minimum: 0, maximum: 1000, x-go-type-skip-optional-pointer: false, description: 'attempts, the first one included: 3 means three attempts; 0 and 1 mean one'}
        contentType: {type: string, maxLength: 128}
        headers: {type: object, additionalProperties: {type: string, maxLength: 4096}, maxProperties: 64}
        payload: {x-go-type: json.RawMessage, description: 'any JSON, kept byte for byte; it or payloadBase64 is required unless contentType is another than JSON'}
        payloadBase64: {type: string, description: instead of payload}
    EventEdit:
      type: object
      additionalProperties: false
      required: [reason]
      properties:
        reason: {type: string, minLength: 1, maxLength: 1024}
        payload: {x-go-type: json.RawMessage, description: 'any JSON, kept byte for byte; a hidden field that is left as "…" keeps its value'}
        payloadBase64: {type: string, description: instead of payload}
        contentType: {type: string, maxLength: 128, description: 'default: the original''s'}
        idempotencyKey: {type: string, minLength: 1, maxLength: 128, description: 'must be new; default: the original''s key, if it has one, with a suffix'}
    ExportFormat: {type: string, enum: [csv, jsonl], x-enum-varnames: [ExportCSV, ExportJSONL]}
    EventEnqueued:
      type: object
      required: [record, existing]
      properties:
        record: {$ref: '#/components/schemas/EventDetail'}
        existing: {type: boolean}
        differs: {type: boolean, description: 'it existed, with another payload'}
    EventFilter:
      type: object
      description: >-
        As the parameters of GET events: each must match, and of several values one must. With errorCode, fingerprint, variant, errorText, exhausted, planned or failedFrom only events
        match that are failed or skipped now.
      minProperties: 1
      additionalProperties: false
      properties:
        status: {x-go-type: Values, type: [string, array], description: 'one or several; to be replayed: failed or skipped (default: failed); else failed, pending or dispatching (default: failed)', pattern: '^(failed|skipped|pending|dispatching)$', minItems: 1, maxItems: 4, items: {type: string, enum: [failed, skipped, pending, dispatching]}}
        state: {x-go-type: Values, type: [string, array], description: 'one or several; to be replayed: retrying, exhausted or skipped; else waiting, running, retrying or exhausted', pattern: '^(scheduled|waiting|running|retrying|exhausted|skipped|handled)$', minItems: 1, maxItems: 7, items: {type: string, pattern: '^(scheduled|waiting|running|retrying|exhausted|skipped|handled)$'}}
        tenant: {type: string, minLength: 1, description: 'the exact value of the header tenant; needs the permission to view events'}
        consumer: {x-go-type: Values, type: [string, array], description: one or several, minLength: 1, maxLength: 64, minItems: 1, maxItems: 100, items: {type: string, minLength: 1, maxLength: 64}}
        eventType: {x-go-type: Values, type: [string, array], description: one or several, minLength: 1, maxLength: 128, minItems: 1, maxItems: 100, items: {type: string, minLength: 1, maxLength: 128}}
        aggregateType: {x-go-type: Values, type: [string, array], description: one or several, minLength: 1, maxLength: 256, minItems: 1, maxItems: 100, items: {type: string, minLength: 1, maxLength: 256}}
        aggregateId: {type: string, minLength: 1, maxLength: 256}
        idempotencyKey: {type: string, minLength: 1, maxLength: 128}
        traceId: {type: string, minLength: 1, maxLength: 128}
        createdFrom: {type: string, format: date-time, pattern: '^(19[7-9][0-9]|2[0-9]{3})-'}
        createdTo: {type: string, format: date-time, pattern: '^(19[7-9][0-9]|2[0-9]{3})-'}
        writtenFrom: {type: string, format: date-time, pattern: '^(19[7-9][0-9]|2[0-9]{3})-', description: 'of the write or the publication. Prefer it to createdFrom, which compares with the time of a copy'}
        writtenTo: {type: string, format: date-time, pattern: '^(19[7-9][0-9]|2[0-9]{3})-'}
        errorCode: {x-go-type: Values, type: [string, array], description: of the last failure; one or several, minLength: 1, maxLength: 256, minItems: 1, maxItems: 100, items: {type: string, minLength: 1, maxLength: 256}}
        fingerprint: {x-go-type: Values, type: [string, array], description: of a failure group; one or several, pattern: '^[0-9a-f]{16}$', minItems: 1, maxItems: 100, items: {type: string, pattern: '^[0-9a-f]{16}$'}}
        variant: {x-go-type: Values, type: [string, array], description: 'key of a failure group''s variant; one or several', pattern: '^(none|[0-9A-Z./]{1,100})$', minItems: 1, maxItems: 100, items: {type: string, pattern: '^(none|[0-9A-Z./]{1,100})$'}}
        errorText: {type: string, minLength: 1, maxLength: 256, description: 'part of the last error''s message, in any case; needs the permission to view these records'}
        exhausted: {type: boolean, x-go-type-skip-optional-pointer: false, description: 'true: failed, and waiting for an operator; false: failed, and another attempt is planned'}
        planned: {type: boolean, x-go-type-skip-optional-pointer: false, description: 'true: postponed by their handler; false: the other failed or skipped events'}
        failedFrom: {type: string, format: date-time, pattern: '^(19[7-9][0-9]|2[0-9]{3})-', description: 'of the last failure, inclusive'}
    EventReplayBatch:
      type: object
      additionalProperties: false
      description: One of ids, filter, job and preview
      not: {required: [ids, filter]}
      properties:
        ids: {type: array, minItems: 1, maxItems: 10000, items: {type: string, minLength: 1, maxLength: 128}}
        filter: {$ref: '#/components/schemas/EventFilter', x-go-type-skip-optional-pointer: false}
        job: {type: string, minLength: 1, maxLength: 64, description: 'of a finished job of this outbox that has skipped events: exactly these events. One that somebody has acted on since is refused'}
        preview: {type: string, minLength: 1, maxLength: 64, description: 'of a dryRun of the same kind: the job takes just the set that it has shown'}
        dryRun: {type: boolean, default: false}
        leaveOutOvertaken: {type: boolean, default: false, description: 'leave out the events that are overtaken now; see the field overtaken of a preview'}
        resetRetries: {type: boolean, default: false}
        reason: {type: string, maxLength: 1024}
        perSecond: {type: integer, minimum: 1, maximum: 100000, description: 'rate limit; default: none'}
    EventSummary:
      type: object
      required: [groups, freshness]
      properties:
        groups: {type: array, items: {$ref: '#/components/schemas/EventGroup'}}
        freshness: {$ref: '#/components/schemas/Freshness'}
    EventGroup:
      type: object
      required: [consumer, eventType, aggregateType, status, total, retryable, exhausted, postponed, firstSeenAt, lastUpdatedAt]
      properties:
        consumer: {type: string}
        eventType: {type: string}
        aggregateType: {type: string}
        status: {type: string}
        total: {type: integer}
        retryable: {type: integer}
        exhausted: {type: integer}
        postponed: {type: integer, description: 'of retryable: they wait in the outbox, postponed or as retries of FairBy or RetryFor'}
        planned: {type: integer, description: 'of retryable: postponed by their handler, which is no failure; absent if 0'}
        firstSeenAt: {type: string, format: date-time, description: 'first failure of an event that is in the group now'}
        lastUpdatedAt: {type: string, format: date-time}
        nextRetryAt: {type: string, format: date-time, description: the first one planned}
    FailureGroupList:
      type: object
      required: [groups, freshness]
      properties:
        groups: {type: array, items: {$ref: '#/components/schemas/FailureGroup'}}
        more: {type: boolean, description: 'there are more than 1,000 groups; filter by consumer or type'}
        freshness: {$ref: '#/components/schemas/Freshness'}
    FailureVariant:
      type: object
      description: The events of a failure group whose errors have the same HTTP, SMTP, SQLSTATE and gRPC codes.
      required: [key, total, retryable, exhausted, sampleId]
      properties:
        key: {type: string, description: 'the codes, such as 503, 23505 or 451/4.7.1, or none; the value of the filter variant'}
        total: {type: integer}
        retryable: {type: integer}
        exhausted: {type: integer}
        sampleId: {type: string}
        sampleError: {type: string, description: 'the first 500 characters of that event''s error; absent if the token may not read it'}
    FailureGroup:
      type: object
      required: [fingerprint, consumer, eventType, aggregateType, status, errorCode, error, total, retryable, exhausted, postponed, firstSeenAt, lastSeenAt]
      properties:
        fingerprint: {type: string, description: 'of consumer, types and error; with the status it is the filter that lists the events of a group without a subscription'}
        subscription: {type: string, description: 'the queue of a webhook endpoint, or the owner of another outbox''s events; without it, these are events of this outbox'}
        handler: {type: string, description: 'the subscription that handles the events, also of this outbox; absent if their consumer has no owner'}
        consumer: {type: string, description: 'of held events, all that the endpoint takes, with commas'}
        eventType: {type: string}
        aggregateType: {type: string}
        status: {type: string, enum: [failed, skipped, held], description: 'held: they wait for a disabled webhook endpoint'}
        errorCode: {type: string}
        error: {type: string, description: 'an asterisk stands for numbers, ids and quoted values'}
        total: {type: integer}
        retryable: {type: integer, description: 'of total: they go on by themselves'}
        exhausted: {type: integer, description: 'of total: they wait for a person'}
        replaced: {type: integer, description: 'of total: an edited copy has taken their place, so they cannot be replayed. Counted in the smallest skipped groups, up to 2,000 events'}
        postponed: {type: integer, description: 'of retryable: they wait in the outbox, postponed or as retries of FairBy or RetryFor'}
        planned: {type: integer, description: 'of retryable: postponed by their handler, which is no failure; absent if 0'}
        firstSeenAt: {type: string, format: date-time, description: 'first failure of an event that is in the group now'}
        lastSeenAt: {type: string, format: date-time}
        nextRetryAt: {type: string, format: date-time, description: the first one planned}
        sampleId: {type: string, description: id of an event of the group's most frequent variant}
        sampleError: {type: string, description: 'the first 500 characters of that event''s error; absent if the token may not read it'}
        variantCount: {type: integer, description: 'more than 1: the group mixes errors with different status codes'}
        variants: {type: array, x-go-type-skip-optional-pointer: false, description: 'the ten most frequent, in that order; held events have none', items: {$ref: '#/components/schemas/FailureVariant'}}
        source: {type: string, description: 'id of the outbox that its events belong to; absent of held events, which may be of several'}
        consoleUrl: {type: string, description: 'of another outbox: its console, which opens the events; absent where no admin server of it runs with a console URL'}
    Command:
      type: object
      required: [id, consumer, commandType, status, retryCount, maxRetries, createdAt, updatedAt]
      properties:
        id: {type: string}
        consumer: {type: string}
        commandType: {type: string}
        aggregateType: {type: string}
        aggregateId: {type: string}
        idempotencyKey: {type: string}
        traceId: {type: string}
        status: {$ref: '#/components/schemas/CommandStatus'}
        retryCount: {type: integer}
        notBefore: {type: string, format: date-time, description: of a delayed command}
        maxRetries: {type: integer}
        nextRetryAt: {type: string, format: date-time}
        errorCode: {type: string}
        errorMessage: {type: string}
        lockedBy: {type: string}
        lockedAt: {type: string, format: date-time}
        createdAt: {type: string, format: date-time}
        updatedAt: {type: string, format: date-time}
        settledAt: {type: string, format: date-time}
    CommandDetail:
      allOf:
        - {$ref: '#/components/schemas/Command'}
        - type: object
          properties:
            withheld: {type: string, description: 'the permission without which payload, headers, errors and attempts are left out'}
            payload: {x-go-type: json.RawMessage, description: 'JSON as it was written, byte for byte'}
            payloadBase64: {type: string, description: a payload that is not JSON}
            payloadHidden: {type: boolean, description: 'the payload is left out, because it is not JSON and cannot be searched for hidden fields'}
            contentType: {type: string}
            headers: {type: object, additionalProperties: {type: string}}
            attempts: {type: array, items: {$ref: '#/components/schemas/Attempt'}}
            epoch: {type: integer}
            leaseUntil: {type: string, format: date-time}
            markedBy: {type: string, description: 'the operator who marked it as handled or failed, or took it over, if that is its status now'}
            decidedBy: {type: string, description: 'who made the latest decision, which may be a replay'}
            reason: {type: string}
            trimmed: {type: boolean, description: 'it succeeded long ago, and the bucket of commands was half full: only id, status, consumer, type, aggregate and times are left'}
    CommandPage:
      type: object
      required: [items]
      properties:
        items: {type: array, items: {$ref: '#/components/schemas/Command'}}
        nextCursor: {type: string, description: 'absent: the last page'}
        freshness: {$ref: '#/components/schemas/Freshness'}
    CommandNew:
      type: object
      additionalProperties: false
      required: [consumer, commandType, aggregateType, aggregateId]
      properties:
        consumer: {type: string, minLength: 1, maxLength: 64}
        commandType: {type: string, minLength: 1, maxLength: 128}
        aggregateType: {type: string, minLength: 1, maxLength: 255}
        aggregateId: {type: string, minLength: 1, maxLength: 255}
        idempotencyKey: {type: string, minLength: 1, maxLength: 128}
        traceId: {type: string, minLength: 1, maxLength: 128}
        notBefore: {type: string, format: date-time, description: until then the command stays pending}
        maxRetries: {type: integer, minimum: 0, maximum: 1000, x-go-type-skip-optional-pointer: false, description: 'attempts, the first one included: 3 means three attempts; 0 and 1 mean one'}
        contentType: {type: string, maxLength: 128}
        headers: {type: object, additionalProperties: {type: string, maxLength: 4096}, maxProperties: 64}
        payload: {x-go-type: json.RawMessage, description: 'any JSON, kept byte for byte; it or payloadBase64 is required unless contentType is another than JSON'}
        payloadBase64: {type: string, description: instead of payload}
    CommandEnqueued:
      type: object
      required: [record, existing]
      properties:
        record: {$ref: '#/components/schemas/CommandDetail'}
        existing: {type: boolean}
        differs: {type: boolean, description: 'it existed, with another payload'}
    CommandFilter:
      type: object
      minProperties: 1
      additionalProperties: false
      properties:
        status: {type: string, enum: [failed, skipped, pending, running], description: 'to be replayed: failed or skipped (default: failed); else failed, pending or running (default: failed)'}
        consumer: {type: string, minLength: 1, maxLength: 64}
        commandType: {type: string, minLength: 1, maxLength: 128}
        aggregateType: {type: string, minLength: 1, maxLength: 256}
        aggregateId: {type: string, minLength: 1, maxLength: 256}
        idempotencyKey: {type: string, minLength: 1, maxLength: 128}
        traceId: {type: string, minLength: 1, maxLength: 128}
        createdFrom: {type: string, format: date-time, pattern: '^(19[7-9][0-9]|2[0-9]{3})-'}
        createdTo: {type: string, format: date-time, pattern: '^(19[7-9][0-9]|2[0-9]{3})-'}
    CommandReplayBatch:
      type: object
      additionalProperties: false
      description: One of ids, filter and preview
      not: {required: [ids, filter]}
      properties:
        ids: {type: array, minItems: 1, maxItems: 10000, items: {type: string, minLength: 1, maxLength: 128}}
        filter: {$ref: '#/components/schemas/CommandFilter', x-go-type-skip-optional-pointer: false}
        preview: {type: string, minLength: 1, maxLength: 64, description: 'of a dryRun of the same kind: the job takes just the set that it has shown'}
        dryRun: {type: boolean, default: false}
        resetRetries: {type: boolean, default: false}
        reason: {type: string, maxLength: 1024}
        perSecond: {type: integer, minimum: 1, maximum: 100000, description: 'rate limit; default: none'}
    CommandSummary:
      type: object
      required: [groups, freshness]
      properties:
        groups:
          type: array
          items:
            type: object
            required: [consumer, commandType, aggregateType, status, total, retryable, exhausted, lastUpdatedAt]
            properties:
              consumer: {type: string}
              commandType: {type: string}
              aggregateType: {type: string}
              status: {type: string}
              total: {type: integer}
              retryable: {type: integer}
              exhausted: {type: integer}
              lastUpdatedAt: {type: string, format: date-time}
        freshness: {$ref: '#/components/schemas/Freshness'}
    SagaOutcome: {type: string, enum: [running, committed, aborting, compensated, dead]}
    Saga:
      type: object
      required: [id, name, outcome, attempts, stepCount, createdAt, updatedAt]
      properties:
        id: {type: string}
        name: {type: string, description: of what is executed}
        workId: {type: string, description: 'the Work.ID that it was started with'}
        aggregateId: {type: string, description: 'without a workId: the aggregate of its trace''s events, if they all have the same, and the token may view events'}
        outcome: {$ref: '#/components/schemas/SagaOutcome'}
        traceId: {type: string}
        cause: {type: string, description: what failed at first}
        undoError: {type: string, description: 'of a dead saga: the last error of the step that could not be undone'}
        attempts: {type: integer, description: passes of relays since it began or was replayed}
        owner: {type: string, description: who works on it}
        stepCount: {type: integer}
        createdAt: {type: string, format: date-time}
        updatedAt: {type: string, format: date-time}
        settledAt: {type: string, format: date-time}
        dueAt: {type: string, format: date-time, description: 'from when on a relay may take it: the end of its owner''s lease, or its next pass'}
        outbox: {type: string, description: 'with outbox=*: the name of its outbox'}
    SagaStep:
      type: object
      required: [step, code, state, attempts, answered, createdAt, updatedAt]
      properties:
        step: {type: integer, description: 1 is the first}
        code: {type: string, description: of the action}
        state: {type: string, enum: [PENDING, EXECUTED, NOT_APPLIED, COMPENSATING, COMPENSATED, CONFIRMED, FAILED, DEAD, SKIPPED]}
        attempts: {type: integer, description: at its compensation}
        error: {type: string, description: 'the last one; of a skipped step: who and why'}
        answered: {type: boolean, description: the result of the call is known}
        createdAt: {type: string, format: date-time}
        updatedAt: {type: string, format: date-time}
    SagaDetail:
      allOf:
        - {$ref: '#/components/schemas/Saga'}
        - type: object
          required: [steps]
          properties:
            epoch: {type: integer, format: int64, description: raised by whoever takes it over}
            withheld: {type: string, description: 'the permission without which cause and errors are left out'}
            steps: {type: array, items: {$ref: '#/components/schemas/SagaStep'}}
            replayWarning: {type: string, description: 'present if the saga is not yet undone, and so old that its undo may find nothing'}
    SagaPage:
      type: object
      required: [items]
      properties:
        items: {type: array, items: {$ref: '#/components/schemas/Saga'}}
        nextCursor: {type: string, description: 'absent: the last page'}
    SagaSkipStep:
      type: object
      additionalProperties: false
      required: [step]
      properties:
        step: {type: integer, minimum: 1, maximum: 1000, description: 1 is the first}
        reason: {type: string, maxLength: 1024}
    FlowState:
      type: string
      enum: [running, undoing, done, undone, dead, resolved]
      x-enum-varnames: [FlowRunning, FlowUndoing, FlowDone, FlowUndone, FlowDead, FlowResolved]
    FlowFilter:
      type: string
      description: 'A state; or stalled, for running or undoing flows with a problem; or flagged, for finished ones; or overdue; or failover, for those that were open in one'
      enum: [running, undoing, done, undone, dead, resolved, stalled, overdue, flagged, failover]
      x-enum-varnames: [FlowsRunning, FlowsUndoing, FlowsDone, FlowsUndone, FlowsDead, FlowsResolved, FlowsStalled, FlowsOverdue, FlowsFlagged, FlowsInFailover]
    Flow:
      type: object
      required: [id, name, aggregateType, aggregateId, state, createdAt, since]
      properties:
        id: {type: string}
        name: {type: string, description: of its definition}
        outbox: {type: string, description: 'with outbox=*: the name of its outbox'}
        aggregateType: {type: string}
        aggregateId: {type: string, description: the id with which it was started}
        traceId: {type: string}
        state: {$ref: '#/components/schemas/FlowState'}
        step: {type: string, description: 'the step that it waits for, undoes, or died of'}
        since: {type: string, format: date-time, description: 'when it began to wait for its step or undo, died, or finished'}
        dueAt: {type: string, format: date-time, description: 'its deadline, or the next attempt of a stalled flow'}
        overdue: {type: boolean, description: dueAt passed more than 5 minutes ago}
        cause: {type: string, description: why it began to undo}
        waitsFor: {type: string, description: 'whom or what an unfinished flow waits for, in words'}
        waitReason:
          $ref: '#/components/schemas/WaitReason'
          description: 'what keeps a running or undoing flow from going on; absent if nothing does. It is about its request, or the subscriber that runs it. Further codes are request_exhausted and request_skipped'
        problem:
          type: string
          description: >-
            Why it is stalled or dead: unknown_step, code_failed, data_changed, newer_data, undo_timed_out, undo_refused, undo_too_old, no_return or erased.
            Why a finished flow is flagged: late_answer or mismatch
        error: {type: string, description: explains the problem}
        createdAt: {type: string, format: date-time}
    FlowStep:
      type: object
      required: [name, status]
      properties:
        name: {type: string}
        status: {type: string, description: 'pending, waiting, answered, done, refused, unknown (no answer came), undoing, undone, skipped or not_needed'}
        kind: {type: string, description: 'sleep or no_return; absent for a request or an awaited event'}
        awaits: {type: string, description: 'the awaited event type; absent for a request'}
        or: {type: array, x-go-type-skip-optional-pointer: false, description: further event types that end the step, items: {type: string}}
        request: {$ref: '#/components/schemas/FlowRequest', x-go-type-skip-optional-pointer: false}
        consumer: {type: string, description: of a request that was sent}
        undoType: {type: string, description: 'the event type that undoes a request that was sent'}
        startedAt: {type: string, format: date-time}
    FlowRequest:
      type: object
      description: The latest request or undo of the step that the flow waits for
      required: [eventId, state]
      properties:
        eventId: {type: string}
        state: {type: string, description: 'waiting, retrying, dead_letter, skipped or handled'}
        error: {type: string, description: 'of its last attempt; needs outbox:event:view'}
        advice: {type: string, description: what helps}
    FlowStepCount:
      type: object
      required: [name, state, count, since]
      properties:
        name: {type: string, description: of the definition}
        state: {$ref: '#/components/schemas/FlowState'}
        step: {type: string}
        count: {type: integer}
        since: {type: string, format: date-time, description: of the flow that has waited longest}
    FlowEntry:
      type: object
      required: [at, kind, summary]
      properties:
        at: {type: string, format: date-time}
        kind:
          type: string
          description: >-
            Progress: started, asked, awaiting, replied, arrived, kept, refused, timed_out, undo_asked, undo_replied, stalled,
            not_needed, sleeping, no_return, cancel, updated, late_call, agreed, flagged, failover.
            Ignored messages: duplicate, late, foreign, skipped. Operators: retry, undo, skip, resolve, erased. Ends: done, undone, dead, resolved
        step: {type: string}
        summary: {type: string}
        eventId: {type: string, description: the reply or awaited event}
        actor: {type: string, description: the operator}
    FlowDetail:
      allOf:
        - {$ref: '#/components/schemas/Flow'}
        - type: object
          required: [steps, history, actions]
          properties:
            steps: {type: array, items: {$ref: '#/components/schemas/FlowStep'}}
            history: {type: array, description: oldest first, items: {$ref: '#/components/schemas/FlowEntry'}}
            omitted: {type: integer, description: entries that the history did not keep}
            actions: {type: array, description: 'those of retry, undo, skip and resolve that its state allows', items: {type: string}}
            payload: {x-go-type: json.RawMessage, description: 'the flow''s data'}
            erased: {type: boolean}
            withheld: {type: string, description: 'the missing permission. Without outbox:event:view the data is left out; without outbox:saga:view also cause, error and history'}
    FlowPage:
      type: object
      required: [items]
      properties:
        items: {type: array, items: {$ref: '#/components/schemas/Flow'}}
        steps: {type: array, description: 'with waiting, on the first page: counts of the 100,000 flows that have waited longest', items: {$ref: '#/components/schemas/FlowStepCount'}}
        nextCursor: {type: string, description: 'absent: the last page'}
    FlowDecision:
      type: object
      additionalProperties: false
      required: [reason]
      properties:
        reason: {type: string, minLength: 1, maxLength: 1024}
    DeadLetter:
      type: object
      required: [seq, eventId, subscription, consumer, eventType, errorCode, retryCount, diedAt]
      properties:
        seq: {type: integer, format: int64}
        eventId: {type: string}
        subscription: {type: string}
        consumer: {type: string}
        eventType: {type: string}
        aggregateType: {type: string}
        aggregateId: {type: string}
        idempotencyKey: {type: string}
        traceId: {type: string}
        errorCode: {type: string}
        errorMessage: {type: string}
        retryCount: {type: integer}
        diedAt: {type: string, format: date-time}
        attempts: {type: array, items: {$ref: '#/components/schemas/Attempt'}}
        withheld: {type: string, description: 'the permission without which payload, headers, errors and attempts are left out'}
        payload: {x-go-type: json.RawMessage, description: 'JSON as it was written, byte for byte'}
        payloadBase64: {type: string}
        payloadHidden: {type: boolean, description: 'the payload is left out, because it is not JSON and cannot be searched for hidden fields'}
        contentType: {type: string}
        headers: {type: object, additionalProperties: {type: string}}
        outbox: {type: string, description: 'the name of the outbox that has its event; absent if that is unknown'}
    DeadLetterPage:
      type: object
      required: [items]
      properties:
        items: {type: array, items: {$ref: '#/components/schemas/DeadLetter'}}
        nextCursor: {type: string}
    DeadLetterFilter:
      type: object
      minProperties: 1
      additionalProperties: false
      properties:
        subscription: {type: string, minLength: 1, maxLength: 64}
        consumer: {type: string, minLength: 1, maxLength: 64}
        eventType: {type: string, minLength: 1, maxLength: 128}
        source: {type: string, minLength: 1, maxLength: 128, description: 'id or name of the outbox that has the events; without it, all outboxes'}
        fingerprint: {x-go-type: Values, type: [string, array], description: 'of a failure group; one or several', pattern: '^[0-9a-f]{16}$', minItems: 1, maxItems: 100, items: {type: string, pattern: '^[0-9a-f]{16}$'}}
        variant: {x-go-type: Values, type: [string, array], description: 'key of a failure group''s variant; one or several', pattern: '^(none|[0-9A-Z./]{1,100})$', minItems: 1, maxItems: 100, items: {type: string, pattern: '^(none|[0-9A-Z./]{1,100})$'}}
        errorText: {type: string, minLength: 1, maxLength: 256, description: 'part of the last error''s message, in any case; needs the permission to view these records'}
        latest: {type: boolean, description: 'leave out a dead letter if its event has a later one at the same subscription, as the list does. A discard then keeps the earlier ones'}
    DeadLetterReplayBatch:
      type: object
      additionalProperties: false
      description: One of seqs, filter and preview
      not: {required: [seqs, filter]}
      properties:
        seqs: {type: array, minItems: 1, maxItems: 10000, items: {type: integer, format: int64, minimum: 1}}
        filter: {$ref: '#/components/schemas/DeadLetterFilter', x-go-type-skip-optional-pointer: false}
        preview: {type: string, minLength: 1, maxLength: 64, description: 'of a dryRun of the same kind: the job takes just the set that it has shown'}
        dryRun: {type: boolean, default: false}
        leaveOutOvertaken: {type: boolean, default: false, description: 'leave out the events that are overtaken now; see the field overtaken of a preview'}
        resetRetries: {type: boolean, default: false}
        reason: {type: string, maxLength: 1024}
        perSecond: {type: integer, minimum: 1, maximum: 100000}
    Replayed:
      type: object
      required: [eventId, subscription, generation]
      properties:
        eventId: {type: string}
        subscription: {type: string}
        generation: {type: integer}
    EventBatch:
      type: object
      additionalProperties: false
      description: One of ids, filter and preview
      not: {required: [ids, filter]}
      properties:
        ids: {type: array, minItems: 1, maxItems: 10000, items: {type: string, minLength: 1, maxLength: 128}}
        filter: {$ref: '#/components/schemas/EventFilter', x-go-type-skip-optional-pointer: false}
        preview: {type: string, minLength: 1, maxLength: 64, description: 'of a dryRun of the same kind: the job takes just the set that it has shown'}
        dryRun: {type: boolean, default: false}
        requestCopies: {type: boolean, default: false, description: 'with dryRun and a filter on waiting events: previews nothing, but asks the relay for the copies that the filter leaves out. The answer has only withoutCopy, and copyCursor or warning'}
        copyCursor: {type: string, minLength: 1, maxLength: 100, description: of the previous answer to requestCopies}
        reason: {type: string, maxLength: 1024}
        perSecond: {type: integer, minimum: 1, maximum: 100000, description: 'rate limit; default: none'}
    EventFailBatch:
      type: object
      additionalProperties: false
      description: One of ids, filter and preview
      not: {required: [ids, filter]}
      properties:
        ids: {type: array, minItems: 1, maxItems: 10000, items: {type: string, minLength: 1, maxLength: 128}}
        filter: {$ref: '#/components/schemas/EventFilter', x-go-type-skip-optional-pointer: false}
        preview: {type: string, minLength: 1, maxLength: 64, description: 'of a dryRun of the same kind: the job takes just the set that it has shown'}
        dryRun: {type: boolean, default: false}
        requestCopies: {type: boolean, default: false, description: 'with dryRun and a filter on waiting events: previews nothing, but asks the relay for the copies that the filter leaves out. The answer has only withoutCopy, and copyCursor or warning'}
        copyCursor: {type: string, minLength: 1, maxLength: 100, description: of the previous answer to requestCopies}
        reason: {type: string, maxLength: 1024}
        perSecond: {type: integer, minimum: 1, maximum: 100000, description: 'rate limit; default: none'}
        errorCode: {type: string, minLength: 1, maxLength: 64}
        errorMessage: {type: string, maxLength: 4096}
    CommandBatch:
      type: object
      additionalProperties: false
      description: One of ids, filter and preview
      not: {required: [ids, filter]}
      properties:
        ids: {type: array, minItems: 1, maxItems: 10000, items: {type: string, minLength: 1, maxLength: 128}}
        filter: {$ref: '#/components/schemas/CommandFilter', x-go-type-skip-optional-pointer: false}
        preview: {type: string, minLength: 1, maxLength: 64, description: 'of a dryRun of the same kind: the job takes just the set that it has shown'}
        dryRun: {type: boolean, default: false}
        reason: {type: string, maxLength: 1024}
        perSecond: {type: integer, minimum: 1, maximum: 100000, description: 'rate limit; default: none'}
    CommandFailBatch:
      type: object
      additionalProperties: false
      description: One of ids, filter and preview
      not: {required: [ids, filter]}
      properties:
        ids: {type: array, minItems: 1, maxItems: 10000, items: {type: string, minLength: 1, maxLength: 128}}
        filter: {$ref: '#/components/schemas/CommandFilter', x-go-type-skip-optional-pointer: false}
        preview: {type: string, minLength: 1, maxLength: 64, description: 'of a dryRun of the same kind: the job takes just the set that it has shown'}
        dryRun: {type: boolean, default: false}
        reason: {type: string, maxLength: 1024}
        perSecond: {type: integer, minimum: 1, maximum: 100000, description: 'rate limit; default: none'}
        errorCode: {type: string, minLength: 1, maxLength: 64}
        errorMessage: {type: string, maxLength: 4096}
    DeadLetterBatch:
      type: object
      additionalProperties: false
      description: One of seqs, filter and preview
      not: {required: [seqs, filter]}
      properties:
        seqs: {type: array, minItems: 1, maxItems: 10000, items: {type: integer, format: int64, minimum: 1}}
        filter: {$ref: '#/components/schemas/DeadLetterFilter', x-go-type-skip-optional-pointer: false}
        preview: {type: string, minLength: 1, maxLength: 64, description: 'of a dryRun of the same kind: the job takes just the set that it has shown'}
        dryRun: {type: boolean, default: false}
        reason: {type: string, maxLength: 1024}
        perSecond: {type: integer, minimum: 1, maximum: 100000}
    BatchPreview:
      type: object
      required: [count, refused, total, examined, refusedCount]
      properties:
        count: {type: integer, description: to how many it would happen}
        total: {type: integer, description: how many are meant}
        examined: {type: integer, description: 'how many were looked at, the oldest ones; of the others some may be refused, too'}
        refusedCount: {type: integer}
        overtaken: {type: integer, description: 'of a replay: the examined events among count whose ordered owner has handled a later event of their aggregate'}
        planned: {type: integer, description: 'except of a replay: the events among total that their handler has postponed. They have not failed; the filter planned leaves them out'}
        refused: {type: array, description: 'ids that would be refused, the first 1,000', items: {$ref: '#/components/schemas/Refusal'}}
        preview: {type: string, description: 'to be given in place of ids and filter, for a job of just this set'}
        previewEndsAt: {type: string, format: date-time}
        otherOutboxes: {type: array, description: 'in the response to a bulk request: the outboxes whose events it leaves out', items: {type: string}}
        incomplete: {type: boolean, description: 'for a tenant, or with outbox=*: an outbox did not do its part'}
        withoutCopy: {type: integer, description: 'published events that a filter or a webhook replay leaves out, because the subscriber or the endpoints have no copy of them yet'}
        warning: {type: string, description: 'of a filter with withoutCopy: what it leaves out, and what to do. Show it'}
        notes: {type: array, description: 'in the response to a bulk request on events: what else it does not stop, such as taps, scheduled events and running handlers. Show them', items: {type: string}}
        copyCursor: {type: string, description: 'with requestCopies: the relay is still copying. Repeat the request with this value until it is absent'}
    Refusal:
      type: object
      required: [id, code, detail]
      properties:
        id: {type: string}
        code: {type: string}
        status: {type: string}
        detail: {type: string}
    FailedAgain:
      type: object
      description: 'Has eventId and subscription, or commandId. The other fields are the present state: absent if it has expired, or the token may not view it.'
      properties:
        eventId: {type: string}
        subscription: {type: string}
        commandId: {type: string}
        type: {type: string}
        aggregateId: {type: string}
        status: {type: string, description: of the failure record or the command}
        exhausted: {type: boolean}
        errorMessage: {type: string}
    JobEventPage:
      type: object
      required: [items]
      properties:
        items: {type: array, items: {$ref: '#/components/schemas/JobEvent'}}
        nextCursor: {type: string}
        warning: {type: string, description: 'some of the job''s events are not known any more. Show it'}
    JobEvent:
      type: object
      description: 'The fields after id are the present state: absent if the event was purged, or the token may not view it.'
      required: [id]
      properties:
        id: {type: string}
        consumer: {type: string}
        eventType: {type: string}
        aggregateType: {type: string}
        aggregateId: {type: string}
        state: {$ref: '#/components/schemas/EventState'}
    SkipList:
      type: object
      required: [items, others]
      properties:
        items: {type: array, items: {$ref: '#/components/schemas/Skip'}}
        others: {type: integer, description: 'events of the group that were skipped singly, or by a job that has expired or stored no list'}
    Skip:
      type: object
      required: [job, events]
      properties:
        job: {$ref: '#/components/schemas/Job'}
        events: {type: integer, description: 'of the group; the job may have skipped others too'}
    FailedAgainPage:
      type: object
      required: [items]
      properties:
        items: {type: array, items: {$ref: '#/components/schemas/FailedAgain'}}
        nextCursor: {type: string}
    Job:
      type: object
      required: [id, kind, state, total, done, replayed, refusedCount, createdAt, updatedAt]
      properties:
        id: {type: string}
        kind: {type: string, enum: [replay-events, replay-commands, replay-dead-letters, skip-events, fail-events, dispatch-events, skip-commands, fail-commands, succeed-commands, discard-dead-letters, replay-webhooks, erase-aggregate]}
        state: {type: string, enum: [running, succeeded, cancelled, paused], description: 'succeeded only means that the job ran to its end: see result'}
        stopping: {type: boolean, description: 'it is paused or cancelled, but its last step may be under way, so its counts may still grow'}
        result:
          type: string
          enum: [complete, partial, refused, cancelled]
          x-enum-varnames: [JobResultComplete, JobResultPartial, JobResultRefused, JobResultCancelled]
          description: 'of a finished job. complete: no record was refused; partial: some were; refused: all were, and nothing has changed'
        outbox: {type: string, description: 'name of the outbox whose admin servers run the job; absent if any admin server may'}
        total: {type: integer}
        done: {type: integer}
        replayed: {type: integer, description: 'to how many it was done, whatever the job does'}
        alreadyHandled: {type: integer, description: 'of refusedCount in a replay: events that were handled before their turn came, and so needed no replay'}
        undercounted: {type: boolean, description: 'the job was cancelled after its server had died: done, replayed and refusedCount may lack the last steps'}
        failedAgain: {type: integer, description: 'of those replayed: how many have failed since, and nobody has decided about them yet'}
        failedAgainTotal: {type: integer, description: 'of those replayed: how many have failed since, whatever became of them later; it never shrinks'}
        pending: {type: integer, description: 'of those replayed: how many have no outcome yet'}
        selection: {type: string, description: 'the job''s filter in words; absent for a list of ids'}
        refusedCount: {type: integer}
        refused: {type: array, description: the first 1000, items: {$ref: '#/components/schemas/Refusal'}}
        perSecond: {type: integer}
        by: {type: string}
        reason: {type: string}
        createdAt: {type: string, format: date-time}
        updatedAt: {type: string, format: date-time}
        finishedAt: {type: string, format: date-time}
        erasure: {$ref: '#/components/schemas/Erasure', x-go-type-skip-optional-pointer: false}
        otherOutboxes: {type: array, description: 'in the response to a bulk request: the outboxes whose events it leaves out', items: {type: string}}
        incomplete: {type: boolean, description: 'for a tenant, or with outbox=*: an outbox did not do its part'}
        withoutCopy: {type: integer, description: 'in the response to a request with a filter, or to a webhook replay: published events that it leaves out, because they have no copy yet'}
        warning: {type: string, description: 'of a filter with withoutCopy: what it leaves out, and what to do. Show it'}
        notes: {type: array, description: 'in the response to a bulk request on events: what else it does not stop, such as taps, scheduled events and running handlers. Show them', items: {type: string}}
        otherJobs: {type: array, description: 'in the response to a webhook replay in all outboxes: the ids of the jobs in the others', items: {type: string}}
    JobPage:
      type: object
      required: [items]
      properties:
        items: {type: array, items: {$ref: '#/components/schemas/Job'}}
        nextCursor: {type: string}
    Subscription:
      type: object
      required: [name, kind, consumers, exists, lag, ackPending, parked, paused]
      properties:
        name: {type: string}
        kind: {type: string, enum: [owner, queue], description: 'a tap is the owner of its copies; a queue is that of a webhook endpoint'}
        consumers: {type: array, items: {type: string}}
        exists: {type: boolean, description: its durable is there}
        lag: {type: integer, description: 'events not yet delivered to it, including those that wait for their turn'}
        ackPending: {type: integer, description: 'delivered, not yet settled'}
        parked: {type: integer, description: 'of those, waiting for a retry'}
        floor: {type: integer, format: int64}
        paused: {type: boolean}
        pausedUntil: {type: string, format: date-time}
        ordered: {type: boolean, description: 'it gets the events of an aggregate one at a time, and an exhausted one holds the rest until it is replayed with success or skipped'}
        fairBy: {type: string, description: the header whose values are served in turn}
        tenants: {type: array, description: 'the ten tenants with the most events that wait for their turn, in all outboxes', items: {$ref: '#/components/schemas/TenantEvents'}}
        slotHolders: {type: array, description: 'with fairBy: the ten tenants with the most handlers that have run for over a second; not in a list', items: {$ref: '#/components/schemas/TenantEvents'}}
        blockedKeys: {type: array, description: 'ordered subscriptions: aggregates that wait behind a failing head, the oldest first; at most 1,000, in a list 100. Except in a list, the held aggregates of this outbox follow', items: {type: string}}
        blockedAggregates: {type: array, description: 'the details of blockedKeys; not in a list', items: {$ref: '#/components/schemas/BlockedAggregate'}}
        counts: {$ref: '#/components/schemas/Counts', x-go-type-skip-optional-pointer: false}
        hung: {type: array, description: not in a list, items: {$ref: '#/components/schemas/HungHandlers'}}
        title: {type: string, description: 'what its handlers do, as its processes say'}
        processes: {type: integer, description: 'that run it'}
        eventTypes: {type: array, description: 'that its processes handle; * is all', items: {type: string}}
        versions: {type: array, description: 'of jetmesh in its processes', items: {type: string}}
        awaitsEmptying: {type: array, description: 'consumers whose rebuild goes on at the next resume: empty their read models first', items: {type: string}}
        rebuildId: {type: string, description: 'with awaitsEmptying, not in lists: the value of emptied that resumes these rebuilds'}
        health: {$ref: '#/components/schemas/SubscriptionHealth', x-go-type-skip-optional-pointer: false}
        service: {type: string, description: 'that runs it, or ran it last; absent if unknown'}
        states: {$ref: '#/components/schemas/EventCounts', x-go-type-skip-optional-pointer: false}
        running: {type: array, description: 'up to 20, the longest first', items: {$ref: '#/components/schemas/RunningHandler'}}
        pausedBy: {type: string, description: absent unless the pause was set through this API}
        pace: {$ref: '#/components/schemas/Pace', x-go-type-skip-optional-pointer: false, description: 'not in a list; absent for webhooks'}
        settings: {type: array, description: 'one entry for each group of processes with the same settings; not in a list, and not for webhooks', items: {$ref: '#/components/schemas/SubscriptionSettings'}}
        withheld: {type: string, description: 'the permission that the token has only for other subscribers; the record then has only name, state and counts'}
    SubscriptionSettings:
      type: object
      description: the settings with which processes run a subscription, with the defaults filled in
      required: [instances, maxAttempts, concurrency]
      properties:
        instances: {type: array, description: 'the processes, the oldest first', items: {type: string}}
        timeoutSeconds: {type: number, format: double}
        retryForSeconds: {type: number, format: double, description: 'absent without RetryFor'}
        maxAttempts: {type: integer}
        concurrency: {type: integer, description: of each process}
        sharedConnections: {type: integer, description: how many connections of its pool it shares with the other subscriptions of a process}
        limitConcurrency: {type: integer, description: 'of its Limit, for all processes together'}
        limitRate: {type: integer, description: 'of its Limit: starts in limitPerSeconds'}
        limitPerSeconds: {type: number, format: double}
    SubscriptionHealth:
      type: object
      description: whether the events of a subscription move, and if not, why. All pages and commands share this verdict
      required: [state, level, waiting, retrying, exhausted]
      properties:
        state:
          type: string
          description: >-
            The state of the worst condition: removed, disabled (its endpoint), rebuilding, stopped (its events are not copied), altered (its filter), divided (between databases), restored (its database has lost effects), paused, no-process,
            process-failing, crashing, starved (of database connections), hung, stalled, failing (events are exhausted), missed (a webhook endpoint), no-relay (in the whole mesh), blocked, retrying,
            behind (an event has waited for 5 minutes), unknown (a fact could not be read). Without any it is healthy.
            A subscriber may also be no-owner or catching-up. More states may be added.
        level: {type: string, description: 'ok; notice: it may end by itself, or is intended; attention: it needs a person'}
        waiting: {type: integer, description: messages that are not acked yet}
        retrying: {type: integer}
        exhausted: {type: integer}
        oldestAt: {type: string, format: date-time, description: 'when the oldest waiting event reached NATS; absent while the subscription keeps up'}
        conditions: {type: array, x-go-type-skip-optional-pointer: false, description: 'up to 10, the worst first', items: {$ref: '#/components/schemas/HealthCondition'}}
    HealthCondition:
      type: object
      description: one thing that is wrong with a subscription
      required: [state, level, evidence]
      properties:
        state: {type: string}
        level: {type: string, description: notice or attention}
        evidence: {type: string, description: 'follows the name of the subscription, as in "is behind: 398 events waiting"'}
        remedy: {type: string}
        since: {type: string, format: date-time}
        cause: {type: string, description: 'tells apart the conditions of one state: long-runs or timeouts of stalled, no-handler or overtime of retrying and blocked. More may be added'}
    HealthCounts:
      type: object
      description: subscriptions by the level of their health
      required: [ok, notice, attention]
      properties:
        ok: {type: integer}
        notice: {type: integer}
        attention: {type: integer}
    SubscriptionList:
      type: object
      required: [items]
      properties:
        items: {type: array, items: {$ref: '#/components/schemas/Subscription'}}
        asked: {type: array, description: 'with outbox=*: each outbox, and whether states counts its events', items: {$ref: '#/components/schemas/OutboxAnswer'}}
    MeshMap:
      type: object
      required: [at, windowSeconds, complete, outboxes, services, types]
      properties:
        at: {type: string, format: date-time}
        windowSeconds: {type: integer, description: the period that rates cover}
        complete: {type: boolean, description: 'false: an outbox did not answer. Its written types and its rates are missing, and their handlers look idle'}
        outboxes: {type: array, items: {$ref: '#/components/schemas/OutboxAnswer'}}
        services: {type: array, description: 'by name', items: {$ref: '#/components/schemas/MapService'}}
        types: {type: array, description: 'by name', items: {$ref: '#/components/schemas/MapType'}}
    MapService:
      type: object
      description: >-
        An outbox with the subscriptions that are named after it, such as billing and billing-refunds; any other subscription;
        or all webhook endpoints. With byService, an outbox or a service of GET services
      required: [name, subscriptions, sendsTo, writes, handles, outPerMinute, inPerMinute, retrying, exhausted, unhandled, idle]
      properties:
        name: {type: string}
        subscriptions: {type: array, items: {type: string}}
        sendsTo: {type: array, description: the services that handle its events, items: {type: string}}
        writes: {type: integer, description: the types that it writes or publishes}
        handles: {type: integer, description: the types that it handles}
        outPerMinute: {type: number, format: double}
        inPerMinute: {type: number, format: double}
        retrying: {type: integer, description: at its handlers}
        exhausted: {type: integer, description: at its handlers}
        unhandled: {type: integer, description: the types that it writes or publishes and that lack a handler}
        idle: {type: integer, description: its handlers that get no events}
    MapType:
      type: object
      required: [eventType, perMinute, retrying, exhausted, writers, handlers, unhandled]
      properties:
        eventType: {type: string, description: 'ends with * if it stands for idle handlers of several types'}
        perMinute: {type: number, format: double, description: 'written and published events, without copies'}
        lastAt: {type: string, format: date-time}
        retrying: {type: integer}
        exhausted: {type: integer}
        writers: {type: array, items: {$ref: '#/components/schemas/MapWriter'}}
        handlers: {type: array, items: {$ref: '#/components/schemas/MapHandler'}}
        unhandled: {type: array, items: {$ref: '#/components/schemas/MapUnhandled'}}
    MapWriter:
      type: object
      required: [service, perMinute]
      properties:
        service: {type: string, description: the name of the outbox}
        consumer: {type: string, description: absent if the service publishes the type}
        perMinute: {type: number, format: double}
        lastAt: {type: string, format: date-time}
    MapHandler:
      type: object
      required: [service, consumer, kind, state, idle, perMinute, retrying, exhausted, from]
      properties:
        service: {type: string}
        subscription: {type: string, description: absent for webhook endpoints}
        consumer: {type: string}
        kind: {type: string, enum: [owner, tap, endpoints], x-enum-varnames: [MapOwner, MapTap, MapEndpoints]}
        state:
          type: string
          enum: [running, paused, stopped, missing]
          x-enum-varnames: [MapRunning, MapPaused, MapStopped, MapMissing]
          description: >-
            stopped: no process runs the subscription, so an owner counts as handling all types of its consumer.
            missing: the subscription has failures of the type, and no handler for it
        idle: {type: boolean, description: no outbox that answered keeps an event for it}
        perMinute: {type: number, format: double, description: the events that outboxes took in for it}
        lastAt: {type: string, format: date-time}
        retrying: {type: integer}
        exhausted: {type: integer}
        from: {type: array, description: 'the same figures for each outbox', items: {$ref: '#/components/schemas/MapInput'}}
        health: {$ref: '#/components/schemas/SubscriptionHealth', x-go-type-skip-optional-pointer: false}
    MapInput:
      type: object
      required: [service, perMinute, retrying, exhausted]
      properties:
        service: {type: string, description: the name of the outbox}
        perMinute: {type: number, format: double}
        retrying: {type: integer}
        exhausted: {type: integer}
    MapUnhandled:
      type: object
      required: [reason]
      properties:
        reason:
          type: string
          enum: [no_subscriber, no_subscription, no_handler]
          x-enum-varnames: [MapNoSubscriber, MapNoSubscription, MapNoHandler]
          description: >-
            no_subscriber: nobody subscribes to the published type. no_subscription: no subscription takes the consumer's events.
            no_handler: the consumer's owner has no handler for the type, or it has no owner and no tap has one
        consumer: {type: string}
        subscription: {type: string, description: the owner that lacks the handler}
        service: {type: string, description: of that owner}
    Contracts:
      type: object
      required: [types, shapes, outboxes]
      properties:
        types: {type: array, description: 'by name', items: {$ref: '#/components/schemas/ContractType'}}
        shapes: {type: object, description: 'JSON Schemas by hash', additionalProperties: {x-go-type: json.RawMessage}}
        outboxes: {type: array, description: 'asked for the types that reach handlers of all types', items: {$ref: '#/components/schemas/OutboxAnswer'}}
    ContractType:
      type: object
      required: [eventType, readers, writers]
      properties:
        eventType: {type: string}
        readers: {type: array, description: 'during a deploy, a subscription has one for each shape', items: {$ref: '#/components/schemas/ContractReader'}}
        writers: {type: array, description: 'only flows and their participants store what they write', items: {$ref: '#/components/schemas/ContractWriter'}}
    ContractReader:
      type: object
      required: [subscription, consumer, running]
      properties:
        subscription: {type: string, description: 'its name; "webhook endpoints" for all endpoints that are not owners'}
        consumer: {type: string}
        shape: {type: string, description: 'a key of shapes'}
        cannotTell: {type: string, description: 'why no shape decides what it reads, such as "has a raw handler"'}
        running: {type: boolean, description: 'a process runs it, or it is an endpoint'}
        tap: {type: boolean}
        reply: {type: boolean, description: "it reads the reply to a flow's request of this type"}
        refuseUnknown: {type: boolean}
    ContractWriter:
      type: object
      required: [subscription, consumer]
      properties:
        subscription: {type: string}
        consumer: {type: string}
        shape: {type: string, description: 'a key of shapes'}
        reply: {type: boolean, description: "it writes the reply to a flow's request of this type"}
    ContractCheckRequest:
      type: object
      additionalProperties: false
      required: [file]
      properties:
        file: {x-go-type: json.RawMessage, description: 'the contracts file of the version to deploy'}
        base: {x-go-type: json.RawMessage, description: 'that of the deployed version; breaks that its writers cause too are reported as existing'}
    ContractTrialRequest:
      type: object
      additionalProperties: false
      required: [file]
      properties:
        file: {x-go-type: json.RawMessage, description: 'a contracts file'}
        base: {x-go-type: json.RawMessage, description: 'a file with the deployed versions of its readers, to find renamed fields'}
    ContractPush:
      type: object
      additionalProperties: false
      required: [file]
      properties:
        file: {x-go-type: json.RawMessage, description: 'the contracts file of the version that now runs'}
    ContractService:
      type: object
      required: [name, pushedAt]
      properties:
        name: {type: string}
        pushedAt: {type: string, format: date-time}
        file: {x-go-type: json.RawMessage, description: 'its contracts file'}
        retired: {x-go-type: json.RawMessage, description: 'the writers of its earlier files that this one lacks, without their shapes'}
        since: {x-go-type: json.RawMessage, description: 'when each writer was first pushed or was retired, by its hash'}
    ContractEvidence:
      type: object
      required: [services]
      properties:
        services: {type: array, items: {$ref: '#/components/schemas/ContractService'}}
        firstPublishedAt: {type: string, format: date-time, description: 'when NATS got one of the oldest events; a younger stream shows that NATS has lost its store'}
    ContractVerdict:
      type: string
      enum: [safe, breaks, cannot_tell]
      x-enum-varnames: [ContractSafe, ContractBreaks, ContractCannotTell]
    ContractCheck:
      type: object
      required: [verdict, findings, writers, readers, changedReaders, payloads]
      properties:
        verdict: {$ref: '#/components/schemas/ContractVerdict'}
        findings: {type: array, description: 'breaks first, then by type', items: {$ref: '#/components/schemas/ContractFinding'}}
        writers: {type: integer, description: "the file's writers"}
        readers: {type: integer, description: 'the readers of the mesh that they reach'}
        changedReaders: {type: integer, description: "the file's readers that the mesh does not have"}
        payloads: {type: integer, description: 'the stored payloads that were tried'}
        waiting: {type: integer, description: 'those of them that still wait; the others are a sample of the handled ones'}
        knownWriters: {type: integer, description: 'the writers that were compared with the changed readers'}
        history: {type: array, description: 'handled events that would fail if they were delivered again; no part of the verdict', items: {$ref: '#/components/schemas/ContractFinding'}}
        existing: {type: array, description: 'breaks that the base causes too; no part of the verdict', items: {$ref: '#/components/schemas/ContractFinding'}}
        warnings: {type: array, description: 'what may go wrong, depending on code that the check cannot see; no part of the verdict', items: {$ref: '#/components/schemas/ContractFinding'}}
        leftOut: {type: array, description: 'what was not compared or tried, as sentences', items: {type: string}}
    ContractTrial:
      type: object
      required: [findings, payloads]
      properties:
        findings: {type: array, items: {$ref: '#/components/schemas/ContractFinding'}}
        payloads: {type: integer, description: 'the stored payloads that were tried'}
        history: {type: array, description: 'of handled events whose writer has changed since', items: {$ref: '#/components/schemas/ContractFinding'}}
        readers: {type: array, description: "in the order of the file's readers", items: {$ref: '#/components/schemas/ContractReaderTrial'}}
        waiting: {type: integer, description: 'the payloads that still wait'}
    ContractReaderTrial:
      type: object
      required: [payloads, waiting]
      properties:
        payloads: {type: integer}
        waiting: {type: integer}
        writtenAt: {type: string, format: date-time, description: 'of the newest event, if that is of the last day'}
        seen: {type: array, description: "the reader's new fields that some payload has", items: {type: string}}
    ContractFinding:
      type: object
      required: [verdict, detail]
      properties:
        verdict: {$ref: '#/components/schemas/ContractVerdict'}
        detail: {type: string, description: 'the finding as a sentence'}
        eventType: {type: string}
        subscription: {type: string, description: 'of the reader'}
        consumer: {type: string}
        field: {type: string, description: 'a path such as lines[].sku'}
        outbox: {type: string, description: 'the outbox that stores the payloads, or did not answer'}
        events: {type: integer, description: 'how many of the tried payloads it concerns'}
        eventIds: {type: array, description: 'up to three of them', items: {type: string}}
        handled: {type: boolean, description: 'the events were handled; unless the finding is history, they stand for what their writer writes today'}
    Traffic:
      type: object
      required: [windowSeconds, routes, topics]
      properties:
        windowSeconds: {type: integer, description: 'the period that rates cover; shorter for the busiest types of a very busy outbox'}
        routes: {type: array, description: 'written events and copies', items: {$ref: '#/components/schemas/TrafficRoute'}}
        topics: {type: array, description: 'published events', items: {$ref: '#/components/schemas/TrafficTopic'}}
        truncated: {type: boolean, description: 'the outbox has 10,000 or more kinds of events, and the lists may lack some'}
    TrafficRoute:
      type: object
      required: [eventType, consumer, perMinute, lastAt]
      properties:
        eventType: {type: string}
        consumer: {type: string}
        copies: {type: boolean, description: the newest event is a copy of a published event}
        perMinute: {type: number, format: double}
        lastAt: {type: string, format: date-time}
    TrafficTopic:
      type: object
      required: [eventType, perMinute, lastAt]
      properties:
        eventType: {type: string}
        perMinute: {type: number, format: double}
        lastAt: {type: string, format: date-time}
    TopicList:
      type: object
      required: [items, outboxes]
      properties:
        items: {type: array, items: {$ref: '#/components/schemas/Topic'}}
        outboxes: {type: array, items: {$ref: '#/components/schemas/TopicOutbox'}}
    Topic:
      type: object
      required: [eventType, published, kept, logs, subscribers, unsubscribed]
      properties:
        eventType: {type: string}
        published: {type: integer, format: int64, description: 'events ever published, in all outboxes'}
        kept: {type: integer, format: int64, description: events that are still in the logs}
        oldest: {type: string, format: date-time}
        newest: {type: string, format: date-time}
        logs: {type: array, description: 'one for each outbox that has the type', items: {$ref: '#/components/schemas/TopicLog'}}
        subscribers: {type: array, description: 'if there is none, the events are only kept', items: {$ref: '#/components/schemas/TopicSubscriber'}}
        unsubscribed: {type: array, description: consumers that an operator has removed, items: {type: string}}
    TopicLog:
      type: object
      required: [source, outbox, published, kept, retention]
      properties:
        source: {type: string, description: the id of the outbox}
        outbox: {type: string, description: its name}
        published: {type: integer, format: int64}
        kept: {type: integer, format: int64}
        oldest: {type: string, format: date-time}
        newest: {type: string, format: date-time}
        purgedUntil: {type: string, format: date-time, description: events up to this time are gone}
        retention: {type: string, description: 'the one in force: forever, or a duration such as 7d or 36h'}
        defaultRetention: {type: string, description: 'the setting of the relay, for types without their own'}
    TopicSubscriber:
      type: object
      required: [consumer, run, lag, waiting, paused]
      properties:
        consumer: {type: string}
        start: {type: string, format: date-time, description: 'absent: from the oldest event'}
        run: {type: integer, description: rises with each rebuild}
        lag: {type: integer, format: int64, description: 'events of this type that are not copied yet, in all outboxes'}
        stopped: {type: string, description: 'why an outbox copies nothing at present: unsettled (earlier copies are not handled yet), exhausted (too many copies have failed, or wait behind one that has), failing (copies cannot be counted or inserted) or rebuilding'}
        stoppedIn: {type: array, description: the names of those outboxes, items: {type: string}}
        subscription: {type: string, description: 'the owner of the consumer; absent if there is none'}
        waiting: {type: integer, format: int64, description: 'pending and unacked messages of that subscription, of all types; for webhook-topics, the sum at the endpoints that take this type'}
        paused: {type: boolean}
        awaitsEmptying: {type: boolean, description: 'a rebuild waits for an operator to empty the read model, and to resume the subscription'}
        declaredRetention: {type: string, description: 'the retention that its code declares, if any; no outbox keeps the type for less'}
        health: {$ref: '#/components/schemas/SubscriptionHealth', x-go-type-skip-optional-pointer: false}
    TopicOutbox:
      type: object
      required: [source, name, reportedAt, stale]
      properties:
        source: {type: string}
        name: {type: string}
        reportedAt: {type: string, format: date-time, description: 'a relay reports only changes, so an old report can be current'}
        stale: {type: boolean, description: 'its numbers may be out of date: it has no active relay, or one that does not serve topics'}
        omittedTypes: {type: integer, description: 'types that the list lacks, because a report holds only about 5,000'}
    TopicPurge:
      type: object
      description: An outbox no longer has all events from the start on
      required: [eventType, outbox, until]
      properties:
        eventType: {type: string}
        outbox: {type: string}
        until: {type: string, format: date-time, description: events up to this time are gone}
        oldest: {type: string, format: date-time, description: the oldest event that is kept}
        events: {type: integer, format: int64, description: all that the outbox has purged of the type}
    TopicSubscribeAction:
      type: object
      additionalProperties: false
      required: [eventType, from]
      properties:
        eventType: {type: string, minLength: 1, maxLength: 128}
        from: {type: string, minLength: 1, maxLength: 64, description: 'oldest, now, or a past time in RFC 3339'}
        reason: {type: string, maxLength: 1024}
    TopicSubscribed:
      type: object
      required: [consumer, eventType, changed, known, purged]
      properties:
        consumer: {type: string}
        eventType: {type: string}
        changed: {type: boolean, description: 'false if the consumer already subscribed; it keeps its start and place'}
        start: {type: string, format: date-time, description: 'absent: from the oldest event'}
        subscription: {type: string, description: 'the owner of the consumer; if absent, the events wait until there is one'}
        known: {type: boolean, description: an outbox has published the type}
        purged: {type: array, items: {$ref: '#/components/schemas/TopicPurge'}}
        repeatsUntil: {type: string, format: date-time, description: 'when it was unsubscribed, if that is after the start; it may handle the events up to then again'}
    TopicUnsubscribeAction:
      type: object
      additionalProperties: false
      required: [eventType]
      properties:
        eventType: {type: string, minLength: 1, maxLength: 128}
        reason: {type: string, maxLength: 1024}
    TopicUnsubscribed:
      type: object
      required: [consumer, eventType, changed]
      properties:
        consumer: {type: string}
        eventType: {type: string}
        changed: {type: boolean, description: false if the consumer was already unsubscribed}
    TopicRebuildAction:
      type: object
      additionalProperties: false
      required: [from]
      properties:
        from: {type: string, minLength: 1, maxLength: 64, description: 'oldest, now, or a past time in RFC 3339'}
        force: {type: boolean, default: false, description: 'rebuild even if events after the start were purged; with reset, in spite of all warnings'}
        reason: {type: string, maxLength: 1024}
        reset: {type: boolean, default: false, description: 'the subscriber''s own code empties its read model, and nothing is paused'}
    TopicRebuild:
      type: object
      required: [consumer, subscription, eventTypes, run, done, waitingFor, purged]
      properties:
        consumer: {type: string}
        subscription: {type: string, description: the owner of the consumer}
        eventTypes: {type: array, items: {type: string}}
        start: {type: string, format: date-time, description: 'absent: from the oldest event'}
        run: {type: integer, description: 0 while handlers still run}
        done: {type: boolean}
        detail: {type: string, description: 'unless done: what the rebuild waits for'}
        waitingFor: {type: array, description: 'outboxes that have not ended the earlier run', items: {$ref: '#/components/schemas/TopicOutbox'}}
        purged: {type: array, items: {$ref: '#/components/schemas/TopicPurge'}}
        reset: {type: boolean}
        emptied: {type: boolean, description: 'with reset: the read model was emptied during this request. A reset is done without it if an earlier request had asked for it, and it has finished since'}
        written: {type: integer, format: int64, description: 'with reset: events that were written for the consumer and still have a row; they are not sent again'}
        earlier: {type: integer, format: int64, description: 'with reset: events from before the start, or of types that the consumer has left; likewise'}
        unasked: {type: array, description: 'with reset: outboxes that did not count', items: {$ref: '#/components/schemas/TopicOutbox'}}
        warnings: {type: array, description: 'what the rebuild loses or repeats, a sentence each', items: {type: string}}
    TopicRetentionAction:
      type: object
      additionalProperties: false
      required: [retention]
      properties:
        retention: {type: string, minLength: 1, maxLength: 64, description: 'forever, default (the setting of the relay), or a duration of at least 1m such as 90d'}
        reason: {type: string, maxLength: 1024}
    TopicRetention:
      # Its lists are pointers in Go, because programs may compare the type.
      type: object
      required: [eventType, retention]
      properties:
        eventType: {type: string}
        retention: {type: string}
        otherOutboxes: {type: array, x-go-type-skip-optional-pointer: false, description: 'the other outboxes that publish the type, and keep their own retention', items: {type: string}}
        asked: {type: array, x-go-type-skip-optional-pointer: false, description: 'with outbox=*: each outbox, and whether it has stored the retention', items: {$ref: '#/components/schemas/OutboxAnswer'}}
    Overview:
      type: object
      required: [asOf, state, verdict, causes, servers, outboxes]
      properties:
        asOf: {type: string, format: date-time}
        state: {type: string, enum: [ok, retrying, attention, away], description: 'of what is not withheld. attention: a person is needed; retrying: it may end by itself; away: a server does not answer'}
        verdict: {type: string, description: in a sentence}
        causes: {type: array, description: 'the worst first, at most 100', items: {$ref: '#/components/schemas/Cause'}}
        servers: {type: array, items: {$ref: '#/components/schemas/ServerState'}}
        checked: {type: boolean, description: 'the causes include the outages that doctor finds; absent without the permission to view relays or doctor'}
        relay: {$ref: '#/components/schemas/Relay'}
        subscriptions: {type: object, required: [total, paused, unattended], properties: {total: {type: integer}, paused: {type: integer}, unattended: {type: integer, description: 'no process runs them, and messages wait'}}}
        outboxes: {type: array, description: 'all that have an admin server in this mesh', items: {$ref: '#/components/schemas/Outbox'}}
        counts: {$ref: '#/components/schemas/MeshCounts', x-go-type-skip-optional-pointer: false}
        causeTotals: {type: array, description: 'of all causes, including those beyond the first 100', items: {$ref: '#/components/schemas/CauseTotal'}}
        problems: {type: array, description: 'what to show to people, and what verdict counts: the causes, but one for each stopped service. At most 100; absent if there is none', items: {$ref: '#/components/schemas/Cause'}}
        problemTotals: {type: array, description: 'as causeTotals, of all problems', items: {$ref: '#/components/schemas/CauseTotal'}}
        states: {$ref: '#/components/schemas/EventCounts', x-go-type-skip-optional-pointer: false}
        tapStates: {$ref: '#/components/schemas/EventCounts', x-go-type-skip-optional-pointer: false, description: 'the queues of webhook endpoints. Taps count in states'}
        health: {$ref: '#/components/schemas/HealthCounts', x-go-type-skip-optional-pointer: false}
        unused: {type: array, description: 'features without a trace in this outbox: topics, scheduled, commands, sagas, webhooks, notifications', items: {type: string}}
        withheld: {type: array, description: permissions that the token lacks for the rest, items: {type: string}}
        subscribers: {type: array, description: 'if the permissions are limited to subscribers: those whose problems and counts the overview has', items: {type: string}}
        asked: {type: array, description: 'with outbox=*: each outbox, and whether it answered', items: {$ref: '#/components/schemas/OutboxAnswer'}}
    Counts:
      type: object
      description: 'Events by their state at a subscription. Each event is in one of pending, inFlight, blocked, retrying, exhausted and skipped. In a sum over subscriptions it counts once for each.'
      required: [waiting, pending, inFlight, blocked, blockedAggregates, retrying, exhausted, skipped]
      properties:
        waiting: {type: integer, description: 'the sum of pending, inFlight and blocked'}
        pending: {type: integer, description: 'not delivered yet; of a webhook queue, also those in flight or blocked'}
        inFlight: {type: integer, description: delivered and not answered}
        blocked: {type: integer, description: delivered and held behind a retrying event of their aggregate}
        blockedAggregates: {type: integer, description: aggregates of an ordered subscription that have a retrying event}
        retrying: {type: integer}
        planned: {type: integer, description: 'of retrying: postponed by their handler, which is no failure; absent if 0'}
        exhausted: {type: integer}
        skipped: {type: integer}
        incomplete: {type: boolean, description: 'NATS or Postgres has not answered in time: the counts may be old, and 0 means unknown'}
    MeshCounts:
      type: object
      description: >-
        all: every subscription and webhook endpoint. outbox: of those, the failed and skipped rows that GET events lists. queues: of all, the webhook endpoints
        that GET subscriptions does not list. Requires outbox:event:view or outbox:subscription:view.
      required: [all, outbox, queues]
      properties:
        all: {$ref: '#/components/schemas/Counts'}
        outbox: {$ref: '#/components/schemas/Counts'}
        queues: {$ref: '#/components/schemas/Counts'}
    CauseTotal:
      type: object
      required: [kind, needsPerson, ongoing, exhausted]
      properties:
        kind: {type: string, description: as of a cause}
        needsPerson: {type: integer, description: causes that need an operator}
        ongoing: {type: integer, description: the other causes}
        exhausted: {type: integer, description: 'events, commands or sagas'}
    TypeFailures:
      type: object
      description: 'All failure groups of one event type at one subscription, from one outbox. Absent if there is only one group.'
      required: [groups, count, exhausted]
      properties:
        groups: {type: integer, description: 'a lower bound if the outbox has more than 1,000'}
        count: {type: integer}
        exhausted: {type: integer}
    BlockedAggregate:
      type: object
      required: [aggregateType, aggregateId, eventId, since]
      properties:
        aggregateType: {type: string}
        aggregateId: {type: string}
        eventId: {type: string, description: 'the retrying event, or the event that holds the aggregate'}
        held: {type: boolean, description: the later events are held in the outbox until the event is replayed with success or skipped}
        since: {type: string, format: date-time}
        blocked: {type: integer, description: 'events behind it; absent if none is known'}
    TenantEvents:
      type: object
      required: [tenant, events]
      properties:
        tenant: {type: string, description: empty for events without the header}
        events: {type: integer}
    HungHandlers:
      type: object
      description: Handlers of one process that have ignored their timeout and still run
      required: [instance, handlers, eventId, since]
      properties:
        instance: {type: string}
        handlers: {type: integer}
        eventId: {type: string, description: of the oldest}
        since: {type: string, format: date-time}
    Cause:
      type: object
      required: [kind, code, text, needsPerson]
      properties:
        kind: {type: string, enum: [server, relay, events, commands, saga, subscription, webhook]}
        code:
          type: string
          enum:
            - server-away
            - relay-missing
            - events-waiting
            - events-failing
            - commands-exhausted
            - sagas-dead
            - subscription-paused
            - subscription-unattended
            - endpoint-disabled
            - endpoint-failing
            - relay-silent
            - outbox-unanswered
          description: >-
            What it is, finer than kind. events-waiting: nobody handles a consumer's events, or whoever does lags. events-failing: the failure groups of one event
            type at one subscription, from one outbox. commands-exhausted: commands of one type wait for a person. subscription-unattended: messages wait, and no process runs it.
            events-waiting with the errorCode aggregate_blocked: an ordered subscription has blocked aggregates.
            events-waiting with the errorCode events_postponed: a handler has postponed events of one type, and sampleError is its reason. They have not failed.
            events-waiting with the errorCode aggregate_held: events are held behind a failed event, which sampleId names.
            events-waiting with the errorCode subscription_ and a state, such as subscription_hung: a condition of a subscription's health.
            events-waiting of the kind relay: a process keeps failing (process_failing), the relay is behind (relay_behind), or a check of doctor fails (check_ and its name).
            endpoint-failing with the errorCode queue_late: an event has waited in the endpoint's queue for 5 minutes, or the queue is paused.
            subscription-unattended with the errorCode service_stopped occurs only in problems, and stands for the causes of a stopped service.
            relay-silent and outbox-unanswered occur only with outbox=*.
        text: {type: string, description: in a sentence}
        displayText: {type: string, description: 'text, with the states that lists show; absent if it is the same'}
        remedy: {type: string, description: 'what to do, in a sentence or two'}
        needsPerson: {type: boolean, description: 'false: it is retried, or ends by itself'}
        count: {type: integer, description: 'of events, commands, sagas or messages'}
        exhausted: {type: integer, description: 'of count: they wait for a person'}
        since: {type: string, format: date-time}
        consumer: {type: string}
        eventType: {type: string, description: 'of commands: commandType'}
        fingerprint: {type: string, description: 'of the failure group; absent if there are several'}
        errorCode: {type: string}
        error: {type: string, description: 'of a failure group its pattern, where an asterisk stands for numbers, ids and quoted values; else the latest one'}
        sampleError: {type: string, description: 'of a failure group: one of its real errors'}
        variantCount: {type: integer, description: of all its failure groups}
        sampleId: {type: string, description: 'id of one of the events or commands'}
        sagaId: {type: string, description: the saga that waits longest}
        flowId: {type: string, description: 'the oldest flow of a cause whose errorCode is flow_dead, flow_stalled, flow_overdue or flow_flagged'}
        flowName: {type: string, description: its definition}
        subscription: {type: string, description: 'the one that fails or waits; of events, the one that handles them'}
        endpointId: {type: string}
        source: {type: string, description: id of the outbox that failing events belong to}
        consoleUrl: {type: string, description: 'of another outbox: its console, which opens the events'}
        command: {type: string, description: 'of jetmesh, which shows it'}
        ofType: {$ref: '#/components/schemas/TypeFailures'}
        outbox: {type: string, description: 'with outbox=*: the name of its outbox; absent if it concerns the whole mesh'}
        service: {type: string, description: that runs the subscription}
    ServerState:
      type: object
      required: [name, answers]
      properties:
        name: {type: string, enum: [Postgres, NATS]}
        answers: {type: boolean}
        slow: {type: boolean, description: 'it answers, but not in time for the overview'}
        since: {type: string, format: date-time, description: 'when it was first found down or slow'}
        asOf: {type: string, format: date-time, description: 'when the figures from this server were read; absent: never'}
    Outbox:
      type: object
      required: [source, seenAt, own]
      properties:
        source: {type: string, description: the outbox's id}
        name: {type: string, description: of its database and schema}
        consoleUrl: {type: string, description: of the admin server that opens its events}
        own: {type: boolean, description: this server's}
        seenAt: {type: string, format: date-time}
    OutboxList:
      type: object
      required: [items]
      properties: {items: {type: array, items: {$ref: '#/components/schemas/OutboxInfo'}}}
    OutboxInfo:
      type: object
      required: [name, source, own, admin, relay]
      properties:
        name: {type: string, description: 'unique in the mesh: the name that people chose, by default the database''s. The value for the parameter outbox'}
        source: {type: string, description: 'the outbox''s id; empty for this server''s outbox until it has one'}
        database: {type: string, description: 'database.schema; absent if unknown'}
        own: {type: boolean, description: this server's}
        admin:
          type: string
          enum: [running, stopped, denied, none]
          x-enum-varnames: [OutboxAdminRunning, OutboxAdminStopped, OutboxAdminDenied, OutboxAdminNone]
          description: >-
            running: an admin server answers for it. stopped: it had one.
            denied: its admin server's NATS user lacks the permission to answer. none: it never had one
        relay:
          type: string
          enum: [active, silent, unknown]
          x-enum-varnames: [OutboxRelayActive, OutboxRelaySilent, OutboxRelayUnknown]
          description: 'silent: no relay has read the outbox''s outcomes for 30 seconds. unknown: no relay has started yet, or NATS does not answer'
        relaySeenAt: {type: string, format: date-time, description: 'of a silent relay: when it was last known to be active'}
        adminSeenAt: {type: string, format: date-time, description: 'when an admin server last announced itself'}
        version: {type: string, description: of its admin server}
        consoleUrl: {type: string, description: of its admin server}
    OutboxAnswer:
      type: object
      description: Whether one outbox contributed to an answer for all outboxes
      required: [name, answered]
      properties:
        name: {type: string}
        source: {type: string, description: the outbox's id}
        answered: {type: boolean}
        reason:
          type: string
          enum: [timeout, no_admin, refused, failed]
          x-enum-varnames: [OutboxTimeout, OutboxNoAdmin, OutboxRefused, OutboxFailed]
          description: >-
            timeout: no answer within --outbox-timeout. no_admin: none runs.
            refused: NATS or its admin server denied the request. failed: it answered with an error
        detail: {type: string, description: 'the reason for people, with the remedy'}
        own: {type: boolean, description: this server's}
        state: {type: string, description: 'in an overview: the state of this outbox alone'}
        problems: {type: integer, description: 'in an overview: this outbox''s causes that need a person'}
    EraseAction:
      type: object
      additionalProperties: false
      required: [aggregateType, aggregateId]
      properties:
        aggregateType: {type: string, minLength: 1, maxLength: 1024}
        aggregateId: {type: string, minLength: 1, maxLength: 1024}
        tenant: {type: string, minLength: 1, description: 'spare the data of all other tenants; required if several tenants have the aggregate'}
        skipUnfinished: {type: boolean, description: 'skip events and commands that are not handled yet; otherwise they stop the erasure of their outbox'}
        dryRun: {type: boolean, description: only report what would be erased}
        reason: {type: string, maxLength: 1024}
    Erasure:
      type: object
      description: 'What a job of the kind erase-aggregate erases and, once it has finished, what it found.'
      required: [aggregateType, aggregateId]
      properties:
        aggregateType: {type: string}
        aggregateId: {type: string}
        tenant: {type: string}
        skipUnfinished: {type: boolean}
        dryRun: {type: boolean}
        places: {type: array, items: {$ref: '#/components/schemas/ErasedPlace'}}
        unfinished: {type: array, description: 'ids of the first 1,000 events and commands that were not handled yet', items: {type: string}}
        waitingFor: {type: array, description: 'the first 1,000 consumers, webhook endpoints, flows and others that had not finished them', items: {type: string}}
        otherOutboxes: {type: array, description: ids of other outboxes with events of the aggregate in NATS, items: {type: string}}
        notReached: {type: array, description: data that jetmesh cannot erase, items: {type: string}}
        warnings: {type: array, description: 'present if the outbox knows nothing of the aggregate, as when its type is misspelt, or if it is unclear whose data the erasure covers', items: {type: string}}
    ErasedPlace:
      type: object
      required: [name, count]
      properties:
        name: {type: string, description: 'of a table, stream or bucket'}
        count: {type: integer, description: entries that had content to erase}
        error: {type: string, description: why it was not erased completely}
    ErasureJobs:
      type: object
      required: [items]
      properties:
        items: {type: array, description: one job for each outbox, items: {$ref: '#/components/schemas/Job'}}
        asked: {type: array, description: 'with outbox=*: each outbox, and whether it answered', items: {$ref: '#/components/schemas/OutboxAnswer'}}
    RetiredOutbox:
      type: object
      required: [name, source, purged]
      properties:
        name: {type: string}
        source: {type: string, description: the outbox's id}
        purged: {type: integer, format: int64, description: messages with outcomes that its relay had not read}
    Charts:
      type: object
      required: [from, to, stepSeconds, points, marks]
      properties:
        from: {type: string, format: date-time}
        to: {type: string, format: date-time}
        stepSeconds: {type: integer}
        points: {type: array, description: 'the oldest first; a missing step is a gap', items: {$ref: '#/components/schemas/ChartPoint'}}
        marks: {type: array, description: 'the latest 200, the oldest first', items: {$ref: '#/components/schemas/ChartMark'}}
    ChartPoint:
      type: object
      required: [at]
      properties:
        at: {type: string, format: date-time, description: the step's start}
        retrying: {type: integer, x-go-type-skip-optional-pointer: false, description: 'the step''s peak; absent: unknown, since NATS was down'}
        planned: {type: integer, description: 'by how much the peak of retrying is lower without the postponed events; absent if 0'}
        exhausted: {type: integer, x-go-type-skip-optional-pointer: false, description: likewise}
        latencyP50Ms: {type: number, description: 'from written to handled by the owner, estimated from a sample of this outbox''s events; absent: none was handled'}
        latencyP95Ms: {type: number}
    ChartMark:
      type: object
      required: [at, kind]
      properties:
        at: {type: string, format: date-time, description: of the step's first such action}
        kind: {type: string, description: 'replay, pause or resume'}
        subscription: {type: string, description: 'of a pause or resume, if the token may view subscriptions'}
    DoctorReport:
      type: object
      required: [findings, errors, warnings]
      properties:
        asOf: {type: string, format: date-time, description: 'when the checks ended; absent: the first run has not ended'}
        running: {type: boolean, description: 'a newer report is being made: ask again'}
        findings: {type: array, items: {$ref: '#/components/schemas/DoctorFinding'}}
        errors: {type: integer}
        warnings: {type: integer}
        asked: {type: array, description: 'with outbox=*: each outbox, and whether it answered', items: {$ref: '#/components/schemas/OutboxAnswer'}}
    DoctorFinding:
      type: object
      required: [check, level, found]
      properties:
        check: {type: string}
        subject: {type: string, description: 'the stream or subscription, where a check has several'}
        level: {type: string, enum: [ok, warning, error], x-enum-varnames: [DoctorOK, DoctorWarning, DoctorError]}
        found: {type: string}
        advice: {type: string}
        facts: {type: object, additionalProperties: true}
        runbook: {type: string, description: 'a path of the manual on this server'}
        outbox: {type: string, description: 'with outbox=*: the name of its outbox; absent if it concerns the whole mesh'}
    RateList:
      type: object
      required: [items]
      properties: {items: {type: array, items: {$ref: '#/components/schemas/Rate'}}}
    Rate:
      type: object
      required: [at, written, handled, failing, lag]
      properties:
        at: {type: string, format: date-time, description: the minute's end}
        written: {type: integer, description: 'events of this server''s outbox; 0 with a subscription'}
        handled: {type: integer, description: 'events, once for each subscription; without webhook queues'}
        failing: {type: integer, description: 'events that had failed and were not settled, at its end'}
        lag: {type: integer, description: 'messages that waited, at its end'}
    Me:
      type: object
      required: [name, permissions, mesh, version]
      properties:
        name: {type: string}
        permissions: {type: array, items: {type: string}}
        expiresAt: {type: string, format: date-time, description: 'absent: never'}
        tenant: {type: string, description: 'of a token that manages this tenant''s webhook endpoints and nothing else'}
        person: {type: boolean, description: 'the caller has no token: a login provider, a proxy or the host program named them'}
        logoutUrl: {type: string, description: 'the page that logs a person out'}
        mesh: {type: string, description: its prefix}
        environment: {type: string, description: 'the name of this installation, such as production'}
        version: {type: string}
        consoleUrl: {type: string}
        hiddenFields: {type: array, description: of payloads, items: {type: string}}
        traceUrl: {type: string, description: 'of a trace, with {traceId} in its place'}
        runbookUrl: {type: string, description: 'for a failure, with {consumer} and {eventType} in their places'}
    Relay:
      type: object
      required: [source, pending, oldestUnpublishedSeconds, oldestUnsettledSeconds, leaseEpoch]
      properties:
        source: {type: string, description: the outbox's id}
        leaseHolder: {type: string, description: 'absent: no relay works'}
        leaseEpoch: {type: integer}
        leaseLeftSeconds: {type: number}
        asleep: {type: boolean}
        pending: {type: integer}
        pendingIsEstimated: {type: boolean}
        oldestUnpublishedSeconds: {type: number}
        oldestUnsettledSeconds: {type: number}
        outbox: {type: string, description: 'with outbox=*: the name of its outbox'}
    RelayList:
      type: object
      required: [items]
      properties:
        items: {type: array, items: {$ref: '#/components/schemas/Relay'}}
        asked: {type: array, description: 'with outbox=*: each outbox, and whether it answered', items: {$ref: '#/components/schemas/OutboxAnswer'}}
    NotificationReceiver:
      type: object
      additionalProperties: false
      required: [kind]
      properties:
        kind: {type: string, enum: [subject, webhook, email]}
        target: {type: string, maxLength: 1024, description: 'subject: what stands behind mesh.notifications. (default: the source); webhook: the URL, shown without its path; email: the address'}
        format: {type: string, enum: [json, text, alert, slack, teams, pagerduty], description: 'of a webhook (default: json). json gets a notification for each failure; the others get grouped alerts: text as {"text": …}, alert as JSON. pagerduty needs no target for the US region'}
        secret: {type: string, maxLength: 256, description: 'json, alert: signs the requests; pagerduty: the integration key. Shown as …, and kept by an update that gives the target as shown'}
    NotificationRuleInput:
      type: object
      additionalProperties: false
      required: [name, enabled, source, receivers]
      properties:
        name: {type: string, minLength: 1, maxLength: 128}
        enabled: {type: boolean}
        source: {type: string, minLength: 1, maxLength: 64, description: 'all, outbox.dispatch-failed, outbox.compensation-command.failed, saga.dead, webhook.endpoint-disabled, subscription.unserved, subscription.unhealthy, relay.stalled, outbox.unhealthy'}
        consumer: {type: string, maxLength: 64, description: 'empty: of all'}
        type: {type: string, maxLength: 128, description: 'of the event or command; empty: of all'}
        receivers: {type: array, maxItems: 10, items: {$ref: '#/components/schemas/NotificationReceiver'}}
        dedupeWindowSeconds: {type: integer, minimum: 60, maximum: 604800, description: 'least time between repeats of a notification, or updates of an alert (default: 3600)'}
    NotificationRule:
      type: object
      required: [id, name, enabled, source, receivers, dedupeWindowSeconds, createdAt, updatedAt]
      properties:
        id: {type: string}
        name: {type: string}
        enabled: {type: boolean}
        source: {type: string}
        consumer: {type: string}
        type: {type: string}
        receivers: {type: array, items: {$ref: '#/components/schemas/NotificationReceiver'}}
        dedupeWindowSeconds: {type: integer}
        createdAt: {type: string, format: date-time}
        updatedAt: {type: string, format: date-time}
        updatedBy: {type: string}
        warnings: {type: array, items: {type: string}, description: 'in the answer to a create or update: why the rule may not work as expected'}
    NotificationRuleList:
      type: object
      required: [items]
      properties: {items: {type: array, items: {$ref: '#/components/schemas/NotificationRule'}}}
    NotificationTest:
      type: object
      required: [items]
      properties:
        items:
          type: array
          items:
            type: object
            required: [kind, target, sent]
            properties:
              kind: {type: string}
              target: {type: string}
              sent: {type: boolean}
              error: {type: string}
    WebhookEndpointInput:
      type: object
      additionalProperties: false
      required: [name, url]
      properties:
        name: {type: string, minLength: 1, maxLength: 128}
        url: {type: string, minLength: 1, maxLength: 2048, description: 'http or https; shown without its path'}
        secret: {type: string, minLength: 8, maxLength: 256, writeOnly: true, description: 'by which requests are signed; required to create an endpoint unless signingEnabled is false, and kept by an update without one. It is never shown. With whsec_ and base64 of 24 to 64 random bytes it is good for every scheme'}
        consumers: {type: array, maxItems: 20, description: 'whose events it is sent (default: webhook); they cannot be changed', items: {type: string, minLength: 1, maxLength: 64}}
        owner: {type: string, minLength: 1, maxLength: 64, description: 'makes the endpoint the handler of this consumer: 2xx is handled, 410 and 422 exhaust the event, the rest is retried (for 23 hours, unless maxRetries is set). It cannot be changed'}
        eventTypes: {type: array, maxItems: 100, description: 'order.created, or order.* for all that begin so (default: all)', items: {type: string, minLength: 1, maxLength: 128}}
        signingEnabled: {type: boolean, default: true, x-go-type-skip-optional-pointer: false}
        signatureScheme: {type: string, enum: [sha256, standard, both], description: 'standard is that of Standard Webhooks (default: both for a new endpoint with a whsec_ secret, else sha256)'}
        method: {type: string, enum: [POST, PUT, PATCH, DELETE], description: 'default: POST'}
        contentType: {type: string, maxLength: 256, description: 'default: the event''s own'}
        headers: {type: object, maxProperties: 64, description: 'sent with each request; their values are not shown', additionalProperties: {type: string, maxLength: 8192}}
        successStatusMin: {type: integer, minimum: 200, maximum: 599, description: 'default: 200'}
        successStatusMax: {type: integer, minimum: 200, maximum: 599, description: 'default: 299'}
        retryClientErrors: {type: boolean, default: true, description: 'whether an answer of 4xx is tried again', x-go-type-skip-optional-pointer: false}
        requestTimeoutSeconds: {type: integer, minimum: 1, maximum: 300, description: 'default: 15'}
        concurrency: {type: integer, minimum: 1, maximum: 1000, description: 'requests at once, of each process (default: 16)'}
        ratePerSecond: {type: integer, minimum: 1, maximum: 1000000, description: 'of each process (default: no bound)'}
        maxRetries: {type: integer, minimum: 1, maximum: 1000, description: 'attempts, the first one included: 3 means three attempts; default: 300'}
        disableAfterSeconds: {type: integer, minimum: -1, maximum: 31536000, description: 'of nothing but failures, at least 60; -1: never (default: 432000)'}
        tenant: {type: string, minLength: 1, description: 'it gets only events whose header tenant has this value, and of those only the types that are in the catalogue, or that an operator gives in eventTypes without *. Once set, it cannot be changed'}
        allTenants: {type: boolean, description: 'it gets the events of every tenant, as an owner does. With neither this nor tenant, a new endpoint gets only events without a tenant, and an update keeps the choice'}
        nameTypes: {type: boolean, description: 'in an update by an operator: allow the tenant the types in eventTypes that have no *, even if eventTypes is unchanged'}
        ordered: {type: boolean, description: 'the events of an aggregate are sent one at a time, and a failed one blocks its followers; the default of an owner; cannot be changed'}
        unordered: {type: boolean, description: 'an owner gets the events of an aggregate side by side; cannot be changed'}
        match: {type: object, maxProperties: 10, description: 'headers that an event must have. An update without it keeps it; {} removes it', additionalProperties: {type: string, maxLength: 256}, x-go-type-skip-optional-pointer: false}
        batchSize: {type: integer, minimum: 1, maximum: 100, description: 'above 1 the body is a JSON array of up to so many events. An update without it keeps it'}
        transform: {type: string, maxLength: 4096, description: 'a CEL expression over event and data, whose value is sent; null sends nothing. An update without it keeps it; "" removes it', x-go-type-skip-optional-pointer: false}
        tls: {$ref: '#/components/schemas/WebhookTLS', x-go-type-skip-optional-pointer: false}
        oauth: {$ref: '#/components/schemas/WebhookOAuth', x-go-type-skip-optional-pointer: false}
    WebhookTLS:
      type: object
      additionalProperties: false
      description: 'PEM. An update without it keeps it; {} removes it'
      properties:
        ca: {type: string, maxLength: 16384, description: 'trusted beside the system''s roots'}
        certificate: {type: string, maxLength: 16384, description: 'the client certificate'}
        key: {type: string, maxLength: 8192, description: 'of the client certificate; never shown'}
    WebhookOAuth:
      type: object
      additionalProperties: false
      description: 'Client credentials, by which requests get a bearer token. An update without them keeps them; {} removes them'
      properties:
        tokenUrl: {type: string, maxLength: 2048, description: 'shown without its path'}
        clientId: {type: string, maxLength: 512}
        clientSecret: {type: string, maxLength: 1024, description: 'never shown'}
        scopes: {type: array, maxItems: 20, items: {type: string, minLength: 1, maxLength: 256}}
        audience: {type: string, maxLength: 512}
    WebhookEndpoint:
      type: object
      required: [id, name, url, consumers, eventTypes, subscription, configured, enabled, signingEnabled]
      properties:
        id: {type: string}
        name: {type: string}
        url: {type: string, description: 'its host; empty if configured'}
        consumers: {type: array, items: {type: string}}
        eventTypes: {type: array, items: {type: string}}
        owner: {type: string, description: 'the consumer whose handler it is'}
        subscription: {type: string, description: 'under which failures, dead letters and lag of it are found'}
        fromCopy: {type: boolean, description: 'NATS is down, and this comes from the copy in Postgres: waiting and the details of secrets are unknown'}
        configured: {type: boolean, description: 'it stands in the settings of a process, and can be enabled and disabled here alone'}
        enabled: {type: boolean}
        enabledChangedAt: {type: string, format: date-time, description: 'when it was enabled or disabled last'}
        enabledChangedBy: {type: string, description: 'jetmesh, of one that was disabled for its failures'}
        enabledReason: {type: string}
        failingSince: {type: string, format: date-time, description: 'nothing but failures since then'}
        signingEnabled: {type: boolean}
        secrets: {type: array, description: 'that sign, the newest first', items: {type: object, properties: {endsAt: {type: string, format: date-time, description: 'absent: never'}}}}
        signatureScheme: {type: string}
        method: {type: string}
        contentType: {type: string}
        headers: {type: object, additionalProperties: {type: string}}
        successStatusMin: {type: integer}
        successStatusMax: {type: integer}
        retryClientErrors: {type: boolean, x-go-type-skip-optional-pointer: false}
        requestTimeoutSeconds: {type: integer}
        concurrency: {type: integer}
        ratePerSecond: {type: integer}
        maxRetries: {type: integer}
        disableAfterSeconds: {type: integer}
        createdAt: {type: string, format: date-time}
        updatedAt: {type: string, format: date-time}
        updatedBy: {type: string}
        pausedUntil: {type: string, format: date-time, description: 'the receiver asked by Retry-After for no requests until then'}
        lostSince: {type: string, format: date-time, description: 'events from this time may have been purged before they were sent; an operator clears it by enabling the enabled endpoint'}
        purgeAt: {type: string, format: date-time, description: 'when an outbox begins to purge events that still wait; set in the last quarter of its retention'}
        queued: {type: boolean, description: 'its events wait in a queue, which is not listed among the subscriptions'}
        health: {$ref: '#/components/schemas/SubscriptionHealth', x-go-type-skip-optional-pointer: false}
        counts: {$ref: '#/components/schemas/Counts', x-go-type-skip-optional-pointer: false}
        waiting: {type: integer, description: 'events in its queue, and an estimate of those that wait in the outbox because it was full. While no webhook process runs, the answer for one endpoint adds the events that its filters have yet to see. Of an owner, the events that it has not acked'}
        waitingUnknown: {type: boolean, description: waiting could not be read from NATS}
        warnings: {type: array, items: {type: string}, description: 'in the answer to a change: why the endpoint may not work as expected, or which reports were cleared'}
        tenant: {type: string}
        allTenants: {type: boolean}
        namedTypes: {type: array, items: {type: string}, description: 'the types that the endpoint of a tenant may get besides those of the catalogue'}
        unsent: {$ref: '#/components/schemas/WebhookUnsent', x-go-type-skip-optional-pointer: false}
        ordered: {type: boolean}
        match: {type: object, additionalProperties: {type: string}}
        batchSize: {type: integer}
        transform: {type: string}
        tls: {$ref: '#/components/schemas/WebhookTLS', x-go-type-skip-optional-pointer: false}
        oauth: {$ref: '#/components/schemas/WebhookOAuth', x-go-type-skip-optional-pointer: false}
    WebhookReplay:
      type: object
      additionalProperties: false
      required: [from]
      properties:
        from: {type: string, format: date-time, description: 'events that were written at this time or later; with failedOnly, that were exhausted then'}
        to: {type: string, format: date-time, description: 'and before this one (default: now)'}
        failedOnly: {type: boolean, description: 'only its dead letters'}
        missedOnly: {type: boolean, description: 'only events that have a tenant; to is then by default when the tenants of the endpoint were chosen'}
        preview: {type: string, minLength: 1, maxLength: 64, description: 'of a dryRun: the job takes just the set that it has shown'}
        dryRun: {type: boolean, default: false}
        reason: {type: string, maxLength: 1024}
        perSecond: {type: integer, minimum: 1, maximum: 100000}
    WebhookStats:
      type: object
      required: [attempts, succeeded, successRate, p50Ms, p95Ms, p99Ms]
      properties:
        attempts: {type: integer}
        succeeded: {type: integer}
        successRate: {type: number, description: '0 to 1; 0 without attempts'}
        since: {type: string, format: date-time, description: 'of the oldest attempt that counts'}
        p50Ms: {type: number}
        p95Ms: {type: number}
        p99Ms: {type: number}
    WebhookEventTypeInput:
      type: object
      additionalProperties: false
      required: [description]
      properties:
        description: {type: string, minLength: 1, maxLength: 8192, description: Markdown}
        schema: {type: object, description: 'JSON Schema of the payload, without outside references'}
        example: {description: 'a payload that matches the schema'}
        deprecated: {type: boolean}
    WebhookEventType:
      type: object
      required: [name, description]
      properties:
        name: {type: string}
        description: {type: string}
        schema: {type: object}
        schemaDerived: {type: boolean, description: 'nobody wrote the schema: it comes from the Go types of the services'}
        example: {description: a payload}
        deprecated: {type: boolean}
    WebhookEventTypeList:
      type: object
      required: [items]
      properties: {items: {type: array, items: {$ref: '#/components/schemas/WebhookEventType'}}}
    AsyncAPI: {type: object}
    ContractExportRequest:
      type: object
      additionalProperties: false
      properties:
        service: {type: string, maxLength: 200, description: 'a service of the map (default: all)'}
        files: {x-go-type: json.RawMessage, description: "an array of contracts files, for their writers' shapes"}
    TypeFields:
      type: object
      required: [eventType, writerKnown, fields, unknownReaders]
      properties:
        eventType: {type: string}
        writerKnown: {type: boolean, description: 'a writer has stored its shape; otherwise only fields that are read are listed'}
        fields: {type: array, items: {$ref: '#/components/schemas/TypeField'}}
        unknownReaders: {type: array, items: {$ref: '#/components/schemas/UnknownReader'}}
    TypeField:
      type: object
      required: [path, type, written, readers]
      properties:
        path: {type: string, description: 'such as lines[].sku; * stands for the keys of a map'}
        type: {type: string, description: 'for people, such as "array of string"'}
        written: {type: boolean, description: a known writer has the field}
        readers: {type: array, items: {type: string}, description: subscriptions}
    UnknownReader:
      type: object
      description: A reader that may use any field.
      required: [subscription, reason]
      properties:
        subscription: {type: string}
        reason: {type: string}
    WebhookUnsent:
      type: object
      description: 'events that passed the filters of an endpoint, but that it was not allowed to get; not shown to a tenant'
      properties:
        tenantsSince: {type: string, format: date-time, description: 'events from this time had a tenant, and the endpoint had neither tenant nor allTenants. A replay from this time with missedOnly sends them'}
        chosenAt: {type: string, format: date-time, description: 'when it got one of the two'}
        resent: {type: boolean, description: 'an operator has resent those events, or has declined to'}
        types: {type: array, items: {type: string}, description: 'types that were neither named nor in the catalogue'}
        typesSince: {type: string, format: date-time, description: 'from when; an operator clears it by enabling the enabled endpoint'}
        allTypes: {type: boolean, description: 'the endpoint could get no other type either'}
    WebhookEndpointList:
      type: object
      required: [items]
      properties: {items: {type: array, items: {$ref: '#/components/schemas/WebhookEndpoint'}}}
    WebhookRotation:
      type: object
      additionalProperties: false
      required: [secret]
      properties:
        secret: {type: string, minLength: 8, maxLength: 256, writeOnly: true}
        overlapSeconds: {type: integer, minimum: 1, maximum: 2592000, description: 'for which the old one signs, too (default: 86400)'}
        expireNow: {type: boolean, description: 'the old secrets stop signing now; not with overlapSeconds'}
        reason: {type: string, maxLength: 1024}
    WebhookRedelivery:
      type: object
      additionalProperties: false
      required: [eventId]
      properties:
        eventId: {type: string, minLength: 1, maxLength: 64}
        reason: {type: string, maxLength: 1024}
    WebhookRedelivered:
      type: object
      required: [id, eventId]
      properties:
        id: {type: string, description: the endpoint's}
        eventId: {type: string}
    WebhookAttempt:
      type: object
      required: [eventId, eventType, attempt, startedAt, durationMs, succeeded]
      properties:
        eventId: {type: string}
        eventType: {type: string}
        attempt: {type: integer}
        startedAt: {type: string, format: date-time}
        connectedMs: {type: number, description: 'until there was a connection'}
        firstByteMs: {type: number, description: 'until the answer began'}
        durationMs: {type: number}
        status: {type: integer, description: 'absent: no answer'}
        answer: {type: string, description: 'its beginning, without secrets'}
        endpointId: {type: string}
        batchId: {type: string, description: 'the Webhook-Id of the request, if that was a batch; the parameter eventId and trace take it'}
        halvedEventIds: {type: array, items: {type: string}, description: 'the events of a batch that was refused and sent again in halves; eventId is then the batch''s'}
        requestHeaders: {type: object, description: 'all that were sent; configured values are hidden and signatures cut short', additionalProperties: {type: string}}
        location: {type: string, description: 'where a redirect points, without its query'}
        succeeded: {type: boolean}
        errorCode: {type: string}
        error: {type: string}
    WebhookAttemptPage:
      type: object
      required: [items]
      properties:
        items: {type: array, items: {$ref: '#/components/schemas/WebhookAttempt'}}
        nextCursor: {type: string}
    AuditEntry:
      type: object
      required: [seq, at, actor, action, outcome]
      properties:
        seq: {type: integer, format: int64}
        at: {type: string, format: date-time}
        late: {type: boolean, description: 'a login or logout that was stored after an outage: at is out of order'}
        actor: {type: string, description: 'the token''s name; empty when nobody was known'}
        tokenId: {type: string}
        remote: {type: string}
        action: {type: string, description: the operation's id}
        permission: {type: string}
        target: {type: string}
        targetName: {type: string, description: 'the target in words, such as an event''s type and aggregate; absent if unknown, or if the token may not view the target'}
        dryRun: {type: boolean, description: 'the request was a preview: one that was refused, or one whose entry has the status 200'}
        eventId: {type: string, description: 'of the event that was replayed or sent again, where target is another thing'}
        movedFrom: {type: string, format: date-time, description: 'of a rescheduled event: when it was due before'}
        movedTo: {type: string, format: date-time, description: 'and when it is due afterwards'}
        outbox: {type: string, description: name of the outbox in which an admin server or command acted}
        outcome: {type: string, enum: [ok, refused, failed]}
        status: {type: integer, description: of the HTTP answer}
        code: {type: string}
        reason: {type: string}
        requestId: {type: string}
        traceId: {type: string}
        count: {type: integer, description: 'requests that the entry stands for, the latest of which it shows: refused ones of an unknown caller, from one address, or without a remote from several; absent: one'}
    AuditPage:
      type: object
      required: [items]
      properties:
        items: {type: array, items: {$ref: '#/components/schemas/AuditEntry'}}
        nextCursor: {type: string}
    TraceTree:
      type: object
      required: [id, nodes]
      properties:
        id: {type: string}
        nodes: {type: array, description: 'depth first; the earliest sibling first', items: {$ref: '#/components/schemas/TraceNode'}}
        incomplete: {type: array, description: what could not be asked or was left out, items: {type: string}}
        asked: {type: array, description: 'with outbox=*: each outbox, and whether it answered', items: {$ref: '#/components/schemas/OutboxAnswer'}}
    TraceNode:
      type: object
      required: [id, kind, depth, traceId]
      properties:
        id: {type: string, description: unique in the tree}
        parent: {type: string, description: 'the id of the step that led to this one; absent for a request'}
        depth: {type: integer, description: 0 for a request}
        kind:
          type: string
          enum: [request, event, command, handler, missing]
          x-enum-varnames: [TraceNodeRequest, TraceNodeEvent, TraceNodeCommand, TraceNodeHandler, TraceNodeMissing]
          description: >-
            request: whatever wrote the trace's events that have no cause. missing: a cause that was not found, because it is purged,
            belongs to another trace, or is in an outbox that was not asked
        name: {type: string, description: 'the trace id of a request, the type of an event or command, the consumer or webhook endpoint of a handler'}
        traceId: {type: string}
        recordId: {type: string, description: 'the id of the event or command. A subscriber has that of its copy, if the copy exists'}
        outbox: {type: string, description: 'with outbox=*: the outbox that has the event'}
        aggregateType: {type: string}
        aggregateId: {type: string}
        published: {type: boolean, description: 'a published event, whose handlers are its subscribers'}
        ofCommand: {type: boolean, description: a command or its handler}
        tap: {type: boolean, description: 'the step has no row: it is a webhook endpoint that has failed, or a tap of an old release that wrote an event'}
        matches: {type: boolean, description: 'the record has the id or key that was asked for'}
        own: {type: boolean, description: 'the step belongs to the id that was asked for, or follows from such a step'}
        narrowed: {type: boolean, description: 'of a request: it has other steps too, which are left out. Its state and tookMs are those of the own steps'}
        state: {type: string, description: 'such as pending, handled, retrying, exhausted or replaced. A request has the most urgent state of its steps'}
        at: {type: string, format: date-time, description: 'when an event was written or fell due, or a handler''s last attempt started'}
        notBefore: {type: string, format: date-time, description: when a scheduled event falls due}
        waitedMs: {type: number, description: 'of a handler: from the event''s write to the last attempt, or to now before the first'}
        tookMs: {type: number, description: 'of a handler: its last attempt. Of a request: from its first write to the end of its last step so far'}
        failures: {type: integer, description: 'of a handler: its failed attempts'}
        planned: {type: boolean, description: 'the state is retrying, but only because a handler has postponed its event. error is the reason'}
        errorCode: {type: string, description: of a handler that is retrying or exhausted}
        error: {type: string, description: 'its last error, up to 300 bytes'}
    Trace:
      type: object
      required: [id, items]
      properties:
        id: {type: string}
        incomplete: {type: array, description: what could not be asked, items: {type: string}}
        items:
          type: array
          items:
            type: object
            required: [at, kind, summary]
            properties:
              at: {type: string, format: date-time}
              kind: {type: string, enum: [event, published, message, attempt, record, dead-letter, command, command-attempt, saga, saga-step, audit, settled, webhook-delivery, notification]}
              eventId: {type: string}
              commandId: {type: string}
              sagaId: {type: string, description: 'of a saga or a flow. The history of a flow has details.flow'}
              subscription: {type: string}
              status: {type: string}
              summary: {type: string}
              details: {type: object, description: 'with outbox=*, details.outbox is the name of the item''s outbox. details.displayText is the summary with the states that lists show, if that differs', additionalProperties: true}
        asked: {type: array, description: 'with outbox=*: each outbox, and whether it answered', items: {$ref: '#/components/schemas/OutboxAnswer'}}
