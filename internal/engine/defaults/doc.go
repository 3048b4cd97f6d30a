// Package defaults holds the default values that subscribers, sagas and commands share.
package defaults
