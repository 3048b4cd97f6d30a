// Package shape answers whether a reader can decode what a writer encodes, without running either.
//
// A [Shape] is the JSON Schema of a Go type, as encoding/json treats it. Writers and readers have separate shapes,
// because a type may encode and decode differently. The rule:
//
//   - A writer is safe for a reader if every field that the reader has is written, with a type that it can decode.
//   - A field that the reader requires must be in every payload; see [jsonfields.Check].
//   - Other fields pass, unless the reader refuses unknown fields.
//   - Where code decides the form, as in a custom marshaler, the verdict is [CannotTell], never [Safe].
//
// [Compare] and [CompareChange] apply the rule to two shapes, and [Try] to a shape and a payload. A [File] holds the
// writers and readers of one service.
//
// Objects are open, and recursive types are in $defs. Two keywords extend JSON Schema: x-quoted is the type inside a
// string with the tag option ",string", and x-opaque names the Go type whose form is unknown.
package shape
