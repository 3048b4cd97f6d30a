// Package clockskew names each allowance for a difference between two clocks.
//
// The mesh's clock is that of NATS, as each process estimates it. A larger allowance costs repeats or delay, so each
// comparison has its own.
package clockskew
