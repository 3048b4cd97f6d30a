// Package compat lists the results in which two releases differ, and which a user can choose with JETMESH_COMPAT.
//
// The variable holds names of differences, or a release for all of them, separated by commas. Each gives up a
// protection. Each use in the code is one condition, and docs/upgrade/0.5.md has a row for each name.
package compat
