// Package outboxaccess gives the other packages of this module the parts of package outbox that users do not see.
package outboxaccess
