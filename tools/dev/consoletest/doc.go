// Package consoletest tests the web console in Chromium, against real servers. It has only tests:
//
//	make test PKG=./tools/dev/consoletest
package consoletest
