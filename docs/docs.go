package docs

import "embed"

// Files are the pages, in Markdown, and their pictures.
//
//go:embed *.md pictures
var Files embed.FS
