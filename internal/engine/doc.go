// Package engine runs the subscriptions that package mesh declares. [Of] returns the layers of a mesh, which the packages in
// this folder implement. Functions such as [InDatabase] let jetmesh's own packages add to a subscription.
package engine
