// Package remote holds the commands that call the admin API, such as events, dead, sagas, rules and webhooks. They need
// only the server's URL and a token.
//
// Each resource has its own files. The files named call_* hold what the resources share: lists, exports, and actions
// on one record or many.
package remote
