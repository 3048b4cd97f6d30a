// Command pictures starts `jetmesh dev --demo` and takes the manual's screenshots of the console in Chromium.
package main
