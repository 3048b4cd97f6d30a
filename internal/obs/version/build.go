package version

import (
	"crypto/sha256"
	"fmt"
	"io"
	"os"
	"sync"
)

// Build returns a digest that tells this program's executable from other builds, or "" if the file cannot be read.
func Build() string { return build() }

var build = sync.OnceValue(func() string {
	path, err := os.Executable()
	if err != nil {
		return ""
	}
	file, err := os.Open(path)
	if err != nil {
		return ""
	}
	defer file.Close()
	// The start is enough: it has the sizes of the sections and Go's build id, which is a hash of the rest.
	const start = 64 << 10
	digest := sha256.New()
	if _, err := io.Copy(digest, io.LimitReader(file, start)); err != nil {
		return ""
	}
	return fmt.Sprintf("%.8x", digest.Sum(nil))
})
