// Package meshtype defines the data that the engine's layers share with operators' code: failure [Record]s and
// [DeadLetter]s, the state of subscriptions ([SubscriptionState]) and streams, and the options of operators' commands.
package meshtype
