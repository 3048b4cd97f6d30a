// Package recall repairs what a replicated durable loses when its leader changes or a connection breaks. Without it,
// the affected events would wait for AckWait.
//
// A leader stores a delivery before it sends the message, and forgets the unsent messages when it steps down. Acks and
// naks that are in transit are lost too. Lame duck mode does not help: the server steps down first, and tells only its
// own clients, a second later.
//
// # Lost acks
//
// Each [Member] remembers its latest acks, and repeats them after an interruption.
//
// # Lost deliveries and naks
//
// The server does not tell which messages are unacked, or who has them, but it ignores a nak for any other message. So
// the processes of a subscription find out what they hold, and one of them naks everything else:
//
//  1. The interrupted process opens a call: it writes the durable's last delivered sequence to the key
//     recall.<subscription> of the checkpoint bucket.
//  2. Each process finds the call through its [Board], and adds the messages that it holds. From then on it withholds
//     the call's messages from its handlers: if one arrives, it goes back to the server.
//  3. When every process in the roster has answered, the caller naks the other messages and closes the call.
//
// So no nak meets a running event: a message was either held at the answer, or has been withheld since. The caller
// sends naks for callTime at most, and a process withholds for much longer unless it sees the call closed.
//
// If a process does not answer, because it is dead or cut off, the caller naks nothing and AckWait
// applies. A message that waits for a retry is recalled too; its failure record sends it back for the rest of its delay.
package recall
