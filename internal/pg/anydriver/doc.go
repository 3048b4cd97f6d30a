// Package anydriver runs a statement through pgx or database/sql, so that one mechanism serves both.
//
// Statements use the parameters $1, $2, … with text, numbers and null as arguments: drivers disagree about the rest.
package anydriver
