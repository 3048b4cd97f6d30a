// Package delay is a TCP proxy that makes a server seem far away, for benchmarks and tests.
//
// It keeps reading while earlier bytes wait, so it adds latency without limiting throughput. It does not imitate the
// TCP handshake, slow start or packet loss.
package delay
