// Package verdict carries the overview's causes to the notifier. The overview imports the notifier, so neither can
// declare these types.
package verdict
