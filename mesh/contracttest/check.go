package contracttest

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	"jetmesh/internal/engine"
	"jetmesh/internal/jsonx/shape"
	"jetmesh/internal/text/input"
	"jetmesh/mesh"
)

// A Service lists what one service writes and reads.
type Service struct {
	// Name is the service's name; required.
	Name string
	// Writes has the topics that the service publishes, and a [Written] for each other event that it writes.
	Writes []Writer
	// Handles has the subscriptions that the service runs. No handler is called, so their database may be nil. A flow
	// adds its requests and its data, and a participant its replies.
	Handles []mesh.Subscription
}

// A Writer is a [mesh.Topic], or the result of [Written].
type Writer any

// Written declares events that the service writes directly for a consumer, without a topic. Their payload is a T,
// encoded by encoding/json.
func Written[T any](consumer, eventType string) Writer {
	return written{shape.Writer{Type: eventType, Consumer: consumer}.Of(reflect.TypeFor[T]())}
}

type written struct{ writer shape.Writer }

// Check compares the service with the file at path, and updates the file.
//
// If a change breaks the committed version, or Check cannot tell whether it does, the test fails with the fields'
// names, and the file stays as it is. To write the file anyway, run the test with JETMESH_CONTRACTS=accept.
//
// If the environment variable CI is set, a file that is missing or out of date fails the test too: the next change
// would be compared with the wrong version.
func Check(t testing.TB, path string, s Service) {
	t.Helper()
	now, err := s.file()
	if err != nil {
		t.Fatalf("contracttest: %v", err)
	}
	mode := os.Getenv("JETMESH_CONTRACTS")
	if mode != "" && mode != "accept" {
		t.Fatalf("contracttest: JETMESH_CONTRACTS must be accept or unset, not %q", mode)
	}
	accept := mode == "accept"
	for _, line := range unknowns(now) {
		t.Log(line)
	}
	committed, err := read(path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
	case err != nil:
		t.Fatalf("contracttest: %s: %v\nRestore the file from git, or delete it to start afresh.", path, err)
	case bytes.Equal(committed.Encode(), now.Encode()):
		return
	case committed.Service != now.Service && !accept:
		t.Fatalf("contracttest: %s belongs to the service %q, not %q. Give each service its own file. "+
			"After a rename, run the test with JETMESH_CONTRACTS=accept.", path, committed.Service, now.Service)
	}
	for _, line := range slices.Concat(lateChanges(committed, now), addedTwins(committed, now), s.lateHistories(committed, now)) {
		t.Log("warning: " + line)
	}
	if problems := strings.Join(changes(committed, now), "\n  "); problems != "" && accept {
		t.Logf("accepted:\n  %s", problems)
	} else if problems != "" {
		t.Fatalf("contracttest: this change may break the version in %s:\n  %s\n"+
			"To keep it, run the test with JETMESH_CONTRACTS=accept.\n"+
			"Then jetmesh contracts check %s shows whom it breaks.", path, problems, path)
	}
	if ci := os.Getenv("CI"); ci != "" && ci != "false" && ci != "0" && !accept {
		t.Fatalf("contracttest: %s is missing or out of date. Run the test without the variable CI, and commit the file.", path)
	}
	if err := write(path, now.Encode()); err != nil {
		t.Fatalf("contracttest: %v", err)
	}
	t.Logf("wrote %s: commit it", path)
}

func (s Service) file() (shape.File, error) {
	f := shape.File{Service: s.Name}
	for _, w := range s.Writes {
		if w == nil {
			return f, errors.New("Service.Writes contains nil")
		}
		writer, ok := engine.TopicShape(w)
		if declared, isWritten := w.(written); isWritten {
			writer = declared.writer
		} else if !ok {
			return f, fmt.Errorf("Service.Writes contains a %T: give it a mesh.Topic, or the result of Written", w)
		}
		f.Writers = append(f.Writers, writer)
	}
	resets := map[string]bool{}
	for _, sub := range s.Handles {
		if consumer := engine.ReadModelOf(sub); consumer != "" {
			resets[consumer] = true
		}
	}
	for _, sub := range s.Handles {
		readers, writers := engine.Shapes(sub)
		f.Writers = append(f.Writers, writers...)
		for _, r := range readers {
			if r.Type == shape.FlowData {
				f.Flows = append(f.Flows, r)
			} else {
				r.Reset = resets[r.Consumer] && !r.Tap
				f.Readers = append(f.Readers, r)
			}
		}
	}
	for _, w := range f.Writers {
		if w.Unexported != "" {
			return f, fmt.Errorf("in the payload of %s, %s is written as {}: export its fields", w.Type, w.Unexported)
		}
	}
	switch {
	case s.Name == "":
		return f, errors.New("Service.Name is empty")
	case len(f.Writers)+len(f.Readers) == 0:
		return f, errors.New("the service has nothing to check: set Service.Writes or Service.Handles")
	}
	return shape.ParseFile(f.Encode()) // sorts the entries, and refuses those without a name
}

func read(path string) (shape.File, error) {
	data, err := os.ReadFile(path)
	if err == nil {
		data, err = input.JSON(data)
	}
	if err != nil {
		return shape.File{}, err
	}
	return shape.ParseFile(data)
}

func write(path string, data []byte) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return err
	}
	return os.WriteFile(path, data, 0o644)
}
