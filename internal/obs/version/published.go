package version

// publishedFrom is the commit from which the module was published; `make publish` writes this file. The go command
// records no commit when it builds a program from a module version.
const publishedFrom = ""
