// Package errorgroup groups failures by cause. It masks the variable parts of an error message ([Pattern]), derives a
// group's id ([Fingerprint]), splits a group by status code ([Variant]) and searches error messages.
//
// The SQL functions error_pattern, error_fingerprint and error_variant group the outbox's rows in the same way, and
// must give the same results.
package errorgroup
