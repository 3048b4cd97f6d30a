// Command release builds the artifacts of a jetmesh release from one commit:
//
//   - an archive for each platform: binary, completions, man pages, licences and the module's source
//   - a deb and an rpm for Linux, from deploy/nfpm.yaml
//   - an OCI image for Linux
//   - a bill of materials (CycloneDX) and SHA256SUMS
//
// The same commit, version and Go toolchain give the same bytes. A known vulnerability that a binary reaches is an error.
package main
