// Package contracts answers whom a deploy would break. It joins the shapes that processes have stored, and the files
// that services have pushed, with the subscriptions and webhook endpoints of the mesh. It compares a service's writers
// with those readers, and its changed readers with those writers and with stored payloads.
//
// "Safe" needs evidence. Whatever is unknown is listed with the reason, so that a check says "cannot tell".
package contracts
