// Package recalltest tests internal/engine/recall with whole meshes, which that package may not import.
package recalltest
