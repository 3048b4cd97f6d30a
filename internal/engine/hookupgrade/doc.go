// Package hookupgrade gives a queue to each webhook endpoint that an old release has stored with a tap of its own.
//
// The stream is divided at the endpoint's queuedAt. The router copies the later events, and this package copies the
// earlier ones that the tap has not acked:
//
//  1. Create the routers, and then store queuedAt. An endpoint that was moving to a queue has it already.
//  2. Create the queue, with the tap's pause.
//  3. Copy the unacked messages. Those that do not fit, or were trimmed, become gaps, which admin servers refill.
//  4. Delete the tap. Failure records, dead letters and the delivery log stay, since the queue has the tap's name.
//
// A mesh that had no log of failed requests gets one from its delivery log.
//
// Each step can be repeated, and no webhook process sends anything until all endpoints are converted. The package has
// its own types for endpoints and gaps, because it reads and writes the formats of 0.8.
package hookupgrade
