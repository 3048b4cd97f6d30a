// Package traffic measures the rates and durations that a relay adapts to, and decides whether writers can afford to notify.
package traffic
