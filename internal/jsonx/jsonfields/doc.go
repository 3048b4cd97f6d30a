// Package jsonfields finds required fields that a JSON payload omits. encoding/json silently leaves such fields at
// their zero value; [Missing] follows the same decoding rules and returns the path of the first one.
package jsonfields
