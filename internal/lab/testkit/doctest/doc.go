// Package doctest checks that the generated parts of the manual match the code, and regenerates them on request.
package doctest
