package readers

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"maps"
	"slices"
	"strings"
	"time"

	"jetmesh/internal/jsonx/shape"
	"jetmesh/internal/natsx/roster"
)

const (
	maxVersions = 8
)

// A Document holds the versions of one subscription. It is stored as JSON, so its JSON names must not change.
type Document struct {
	Versions []Version                  `json:"versions"` // the version that started last is at the end
	Shapes   map[string]json.RawMessage `json:"shapes,omitempty"`
}

// A Version lists what one build of a subscription reads and writes.
type Version struct {
	Hash      string    `json:"hash"`
	StartedAt time.Time `json:"startedAt"` // when it last replaced another version; a restart does not change it
	// EndedAt is when a process of this version last stopped. It is zero if another process has run the version since.
	EndedAt time.Time `json:"endedAt,omitzero"`
	NoRoom  bool      `json:"noRoom,omitempty"` // Readers and Writers were left out for lack of room
	Readers []Reader  `json:"readers,omitempty"`
	Writers []Writer  `json:"writers,omitempty"` // a flow's requests, or a participant's replies
}

// A Reader is stored without its subscription's name, which can change, and without its shape.
type Reader struct {
	shape.Reader
	ShapeHash string `json:"shape,omitempty"` // a key of Document.Shapes
}

// A Writer is stored without its shape.
type Writer struct {
	shape.Writer
	ShapeHash string `json:"shape,omitempty"` // a key of Document.Shapes
}

// A Build is the version that this process runs, with its shapes.
type Build struct {
	Version
	shapes map[string]json.RawMessage
}

// NewBuild returns the build of a subscription. The order of the entries does not change its hash.
func NewBuild(readers []shape.Reader, writers []shape.Writer) *Build {
	b := &Build{shapes: map[string]json.RawMessage{}}
	var hashes []string
	for _, r := range readers {
		r.Subscription = ""
		hashes = append(hashes, r.Hash())
		hash := b.take(&r.Shape)
		b.Readers = append(b.Readers, Reader{r, hash})
	}
	for _, w := range writers {
		hashes = append(hashes, w.Hash())
		hash := b.take(&w.Shape)
		b.Writers = append(b.Writers, Writer{w, hash})
	}
	slices.Sort(hashes)
	sum := sha256.Sum256([]byte(strings.Join(hashes, " ")))
	b.Hash = hex.EncodeToString(sum[:8])
	return b
}

// take moves a shape into the build, and returns its hash.
func (b *Build) take(s *shape.Shape) (hash string) {
	if !s.IsZero() {
		hash = s.Hash()
		b.shapes[hash] = s.JSON()
		*s = shape.Shape{}
	}
	return hash
}

// Version returns the version with a hash, or nil.
func (d *Document) Version(hash string) *Version {
	if i := slices.IndexFunc(d.Versions, func(v Version) bool { return v.Hash == hash }); i >= 0 {
		return &d.Versions[i]
	}
	return nil
}

// ActiveVersions returns the versions that may handle the subscription's next event. running has the version hash of
// each of the subscription's processes; see [Running]. A version is active if:
//
//   - a process runs it;
//   - it is the latest and started in the last few minutes, because its process may be restarting or not listed yet;
//   - no process runs, and it is the latest or may have stopped after the latest, as after a rollback.
func (d *Document) ActiveVersions(running []string, now time.Time) (versions []Version) {
	for i, v := range d.Versions {
		last := d.Versions[len(d.Versions)-1]
		latest := i == len(d.Versions)-1
		outlived := v.EndedAt.IsZero() || v.EndedAt.After(cmp.Or(last.EndedAt, last.StartedAt))
		if slices.Contains(running, v.Hash) || latest && now.Sub(v.StartedAt) < roster.StaleAfter || len(running) == 0 && (latest || outlived) {
			versions = append(versions, v)
		}
	}
	return versions
}

// Running returns, by subscription, the hash of each process's version.
func Running(processes []roster.Process) map[string][]string {
	running := map[string][]string{}
	for _, p := range processes {
		for _, s := range p.Subscriptions {
			running[s.Name] = append(running[s.Name], s.Readers)
		}
	}
	return running
}

// put adds a version, or replaces it, and drops the oldest other versions until the document has at most limit bytes.
// If latest is true, v becomes the latest version. If v does not fit, put returns false and changes nothing.
func (d *Document) put(v Version, shapes map[string]json.RawMessage, latest bool, limit int) (fits bool) {
	others := slices.DeleteFunc(slices.Clone(d.Versions), func(old Version) bool { return old.Hash == v.Hash })
	all := map[string]json.RawMessage{}
	maps.Copy(all, d.Shapes)
	maps.Copy(all, shapes)
	for others = others[max(len(others)-maxVersions+1, 0):]; ; others = others[1:] {
		next := Document{Versions: slices.Concat([]Version{v}, others), Shapes: all}
		if latest {
			next.Versions = slices.Concat(others, []Version{v})
		}
		next.dropUnusedShapes()
		if data, err := json.Marshal(next); err == nil && len(data) <= limit {
			*d = next
			return true
		}
		if len(others) == 0 || len(others) == 1 && !latest { // only a starting version may displace the latest
			return false
		}
	}
}

func (d *Document) dropUnusedShapes() {
	used := map[string]json.RawMessage{}
	for _, v := range d.Versions {
		for _, r := range v.Readers {
			used[r.ShapeHash] = d.Shapes[r.ShapeHash]
		}
		for _, w := range v.Writers {
			used[w.ShapeHash] = d.Shapes[w.ShapeHash]
		}
	}
	delete(used, "")
	d.Shapes = used
}
