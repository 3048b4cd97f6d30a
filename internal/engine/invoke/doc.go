// Package invoke runs a handler under its timeout, and turns its error, panic or timeout into a [Failure].
// Subscriptions, webhook queues and command executors all call their handlers through [Try].
package invoke
