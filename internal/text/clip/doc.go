// Package clip shortens text for errors, logs and stored documents. A limit counts bytes. Text that was cut ends with
// "…", which adds three bytes to the limit.
package clip
