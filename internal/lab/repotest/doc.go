// Package repotest holds the tests of the repository as a whole: the direction of imports, the manual's links and
// wording, and the alerts and dashboard in deploy.
package repotest
