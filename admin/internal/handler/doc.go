// Package handler holds the parts that the handlers of all operations share: their dependencies, their input and
// output types, ETags, and a few common queries.
//
// A handler gets a request that is already authorized and validated. Its context carries the caller and ends at the
// request's timeout. It returns plain errors, which package problem turns into responses. Handlers are safe for
// concurrent use.
package handler
