// Package jsonscan is a fast path for reading JSON whose exact layout the caller knows: no white space, escapes, signs
// or fractions. On any other input the scan fails, and the caller falls back to encoding/json.
package jsonscan
