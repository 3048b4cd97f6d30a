// Package streamread reads the messages of a JetStream stream, either once ([Source.All]) or continuously
// ([Source.Follow]).
//
// A consumer delivers many messages quickly, but it may run on a replica that is still catching up, and then it
// silently omits messages. A read is therefore complete only when the stream's leader confirms it. Each reader creates
// its own consumers and deletes them when it is done, because a server allows only 1,000 per stream.
package streamread
