// Package measure converts values to the float64 numbers that metrics, statistics and reports hold.
package measure
