// Package subhealth gives the one verdict on a subscription: whether its events move, and if not, why. The admin
// server and the commands that read NATS directly both use it, so every page and command says the same.
package subhealth
