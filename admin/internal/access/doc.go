// Package access decides who may do what. It stores and checks tokens, admits persons whom another login has
// authenticated, carries the caller of a request in its context, limits tenants to their own webhook endpoints, and
// removes from responses the fields that a caller may not view.
package access
