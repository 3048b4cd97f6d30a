// Package docs holds the manual, so that the console can show the one that matches its release.
package docs

import "embed"

// Files are the pages, in Markdown, and their pictures.
//
//go:embed *.md pictures
var Files embed.FS
