// Package defaults holds the values that a program chooses with mesh.Defaults. A release's values never change.
package defaults
