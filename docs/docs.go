package docs

import "embed"

// Files are the pages, in Markdown, and their pictures.
//
//go:embed README.md guide operating reference developers pictures
var Files embed.FS
