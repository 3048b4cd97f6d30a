package docs

import "embed"

// Files are the pages, in Markdown, and their pictures. The other pages of this folder only forward paths that released
// programs print; the console redirects those itself.
//
//go:embed README.md guide operating upgrade reference developers pictures
var Files embed.FS
