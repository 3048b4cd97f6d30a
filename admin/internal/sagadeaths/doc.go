// Package sagadeaths polls the saga table and reports each dead saga to the notifier.
package sagadeaths
