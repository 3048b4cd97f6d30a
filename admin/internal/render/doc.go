// Package render converts values that several operations share to the form in which the API shows them: attempts,
// failure records, payloads and times.
package render
