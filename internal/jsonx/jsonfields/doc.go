// Package jsonfields finds required fields that a JSON payload omits. encoding/json silently leaves such fields at
// their zero value; [Check] follows the same decoding rules and names the first one. [Of] lists the
// fields of a struct by those rules.
package jsonfields
