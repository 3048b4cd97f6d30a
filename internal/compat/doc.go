// Package compat lists the results in which two releases differ, and which a user can choose with JETMESH_COMPAT.
//
// The variable holds names of differences, separated by commas. A release's number stands for its differences from the
// next release, whose page in docs/upgrade has a row for each name. Each name gives up a protection. Each use in the
// code is one condition.
package compat
