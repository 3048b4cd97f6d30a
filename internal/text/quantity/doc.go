// Package quantity writes a number with the singular or plural that agrees with it.
//
// The command line and notifications group digits. The admin API, health and doctor do not. Scripts may read either, so
// a text keeps its form.
package quantity
