// Package internal holds the repository-wide tests. Its subpackages are not public API.
package internal
