// Package setting names a setting in a message the way that the reader sets it: as a config's field in a program that
// imports the library, and as a flag in the command jetmesh.
package setting
