// Package sagadeaths polls the tables of sagas and flows, and reports each dead one to the notifier.
package sagadeaths
