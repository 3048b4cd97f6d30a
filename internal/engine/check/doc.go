// Package check reports invalid settings and arguments of the engine as [mesh.FieldError]s, by the rules that apply to
// events.
package check
