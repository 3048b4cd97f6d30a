package console

import (
	"bytes"
	"compress/gzip"
	"crypto/sha256"
	"embed"
	"encoding/hex"
	"path"

	"github.com/gofiber/fiber/v2"
)

//go:embed dist
var dist embed.FS

var mediaTypes = map[string]string{".css": "text/css", ".html": "text/html", ".js": "text/javascript", ".json": "application/json"}

// An asset is a text file that never changes while the server runs, with its gzipped form and its ETag.
type asset struct {
	data, gzipped []byte
	media, etag   string
}

// loadAsset returns a file of the bundles.
func loadAsset(name string) asset {
	data, err := dist.ReadFile("dist/" + name)
	if err != nil {
		panic(err) // unreachable: the file is embedded
	}
	return newAsset(path.Ext(name), data)
}

func newAsset(extension string, data []byte) asset {
	var packed bytes.Buffer
	w, _ := gzip.NewWriterLevel(&packed, gzip.BestCompression)
	_, _ = w.Write(data) // writes to a bytes.Buffer cannot fail
	_ = w.Close()
	sum := sha256.Sum256(data)
	return asset{data, packed.Bytes(), mediaTypes[extension] + "; charset=utf-8", `"` + hex.EncodeToString(sum[:8]) + `"`}
}

// serve sends the asset. Browsers revalidate it on each page load, and get 304 if it is unchanged.
func (a asset) serve(c *fiber.Ctx) error {
	c.Set(fiber.HeaderContentType, a.media)
	c.Set(fiber.HeaderCacheControl, "no-cache")
	c.Set(fiber.HeaderVary, fiber.HeaderAcceptEncoding)
	c.Set(fiber.HeaderETag, a.etag)
	if c.Get(fiber.HeaderIfNoneMatch) == a.etag {
		return c.SendStatus(fiber.StatusNotModified)
	}
	if !c.Request().Header.HasAcceptEncoding("gzip") { // c.AcceptsEncodings would send gzip to curl, which names no encoding
		return c.Send(a.data)
	}
	c.Set(fiber.HeaderContentEncoding, "gzip")
	return c.Send(a.gzipped)
}
