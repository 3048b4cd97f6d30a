// Package contracts answers whom a deploy would break. It joins the shapes that processes have stored with the
// subscriptions and webhook endpoints of the mesh, compares a service's writers with those readers, and tries its
// changed readers on stored payloads.
//
// A reader without a known shape is listed with the reason, so that a check says "cannot tell" and never "safe".
package contracts
