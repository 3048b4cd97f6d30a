package version

// publishedFrom is the commit that a published module was made of: `make publish` writes this file. The go command
// notes no commit in a program that it builds from a version.
const publishedFrom = ""
