// Package clitest runs the command jetmesh for tests, in the test's process or as a child. It also provides the servers
// and files that tests in several folders give to the command.
//
// A package that uses it must call [Main] in TestMain. Helpers that start a process exist only in the full tier.
package clitest
