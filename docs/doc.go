// Package docs holds the manual, so that the console can show the one that matches its release.
package docs
