// Package sharedpayload lets an outbox keep a published event's payload once, in the topic log, instead of in each
// subscriber's copy too.
//
//	            the relay copies             the relay settles a success
//	topic log ───────────────────▶ shares ──────────────────────────────▶ shares, payload is null
//	                                  │                                       │
//	                                  └───────────▶ has its own ◀─────────────┘
//	                  the copy is reopened, its event leaves the log or is erased, or the mode ends
//
// While the mode is [Once], the statement that makes a copy sets its column shares_payload, if the log is likely to
// outlast the copy. Only that column lets a success drop the payload. Triggers clear the column and return the payload.
// All these steps update the copy's row, so its lock orders them.
//
// Every copy that waits for delivery has its payload. Code that reads a handled copy uses [OfRow].
package sharedpayload
