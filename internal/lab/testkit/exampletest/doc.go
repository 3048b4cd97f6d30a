// Package exampletest gives a mesh to examples, which have no testing.TB.
//
// It is apart from meshtest, which imports outbox. Through that import, the tests of mesh would compile outbox again.
package exampletest
