// Package subview describes a subscription in the types of the admin API. The admin server uses it, and so do `subs ls`
// and `subs show` when they read the servers directly.
//
// The callers gather most facts, because the admin server has them in its snapshot. Only [Sources.AddDetails] reads the
// servers.
package subview
