// Package meshtype defines the data that the methods of mesh.Mesh take and return: the [Topology] and [Names] of a
// mesh, the [Role]s of its NATS users, failure [Record]s and [DeadLetter]s, the state of subscriptions
// ([SubscriptionState]), and the options of operators' commands.
//
// Package mesh has an alias for every name here, so a service need not import this package.
package meshtype
