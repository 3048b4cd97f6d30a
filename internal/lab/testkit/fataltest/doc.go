// Package fataltest catches calls of Fatalf, so that a test can check that a test helper fails when it should.
package fataltest
