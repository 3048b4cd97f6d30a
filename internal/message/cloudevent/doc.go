// Package cloudevent names the headers of an event's NATS message and encodes their values, as CloudEvents 1.0 demands
// in binary mode. Package mesh builds and parses whole messages with it.
package cloudevent
