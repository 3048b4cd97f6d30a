// Package peers lets an admin server run API requests in the other outboxes of its mesh, over NATS.
//
// Each admin server announces its outbox in the bucket mesh-admin, and follows the announcements of the others. It
// writes only when something has changed. The directory adds the outboxes that only a registration or a relay has
// made known, so that an answer for all outboxes can name them.
//
// An announcement lists the fields that the outbox hides, so that they stay hidden in its dead letters and failure
// records at other servers, also while its own is down. See [Peers.HiddenFields].
//
// The admin servers of one outbox share the subject <prefix>.admin.ask.<source id> as a queue group. A caller pings it until
// one answers, and asks that one, so that a frozen server silences no outbox. A request and its
// response each travel in chunks, and the receiver asks for each further chunk, so neither side buffers an export:
//
//	caller ── request ──▶ <prefix>.admin.ask.<source id>
//	caller ◀─ next, or response ── server       on <prefix>.admin.to.<process>.<conversation>
//
// Permissions cannot keep other users off these subjects, because NATS does not check where a push consumer delivers.
// Each message is therefore sealed with AES-GCM, and bound to its subject and reply subject. The key is in the bucket
// mesh-admin, which only the admin user can read. A request names its caller, is valid for a minute, and is accepted
// once by a process. A token's secret does not travel: the answering server looks the token up by its id.
package peers
