package embedded

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/gofrs/flock"

	"jetmesh/internal/retry"
)

// A folder is Config.Dir, locked for this process. The operating system frees the lock when the process dies.
type folder struct {
	path string
	id   string // tells this folder and its current store from any other
	lock *flock.Flock
}

// An outboxID tells an outbox from any other. A folder has its holder's in the files "outbox" and "source".
type outboxID struct {
	location string // the database's home and the schema; servers made from one image share it
	source   string // "" while the outbox has no source id of its own
}

// openFolder creates and locks a folder. If another process has it for the same outbox, openFolder calls waiting and waits.
func openFolder(ctx context.Context, path string, own outboxID, waiting func()) (_ *folder, err error) {
	defer func() {
		if err != nil {
			err = fmt.Errorf("embedded: Config.Dir: %w", err)
		}
	}()
	if path, err = filepath.Abs(path); err != nil {
		return nil, err
	}
	if err := os.MkdirAll(path, 0o700); err != nil {
		return nil, err
	}
	f := &folder{path: path, lock: flock.New(filepath.Join(path, "lock"))}
	if err := f.awaitLock(ctx, own, waiting); err != nil {
		return nil, err
	}
	id, err := os.ReadFile(f.file("id"))
	f.id = string(id)
	if errors.Is(err, fs.ErrNotExist) {
		err = f.renewID()
	}
	if err == nil {
		err = errors.Join(f.write("source", own.source), f.write("outbox", own.location))
	}
	if err != nil {
		f.close()
		return nil, err
	}
	return f, nil
}

// awaitLock refuses to wait for a process of another outbox: that one is no replica, so no deploy will stop it.
func (f *folder) awaitLock(ctx context.Context, own outboxID, waiting func()) error {
	for range retry.NowAndEvery(ctx, 100*time.Millisecond) {
		if locked, err := f.lock.TryLock(); locked || err != nil {
			return err
		}
		if f.heldForAnother(own) {
			return fmt.Errorf("a process of another database or schema uses %s: give each its own folder, or stop that process first", f.path)
		}
		waiting()
	}
	return ctx.Err()
}

func (f *folder) heldForAnother(own outboxID) bool {
	location, err := os.ReadFile(f.file("outbox"))
	if err != nil {
		return false
	}
	source, _ := os.ReadFile(f.file("source")) // a folder may lack the file
	if len(source) > 0 && own.source != "" {   // an adopted copy keeps the id, but not the location
		return string(source) != own.source
	}
	return string(location) != own.location
}

func (f *folder) renewID() error {
	f.id = rand.Text()
	return f.write("id", f.id)
}

func (f *folder) close() {
	_ = os.Remove(f.file("outbox")) // the next holder writes its own
	_ = os.Remove(f.file("source"))
	_ = f.lock.Unlock() // the lock ends with the process at the latest
}

func (f *folder) file(name string) string { return filepath.Join(f.path, name) }

func (f *folder) store() string { return f.file("nats") }

func (f *folder) hasStore() bool {
	_, err := os.Stat(f.store())
	return err == nil
}

// hasStreams is false for a store of which only the directories are left.
func (f *folder) hasStreams() bool {
	found, _ := fs.Glob(os.DirFS(f.store()), "jetstream/*/streams/*/meta.inf") // only a wrong pattern is an error
	return len(found) > 0
}

// write replaces a file, which only the process's user may read. A crash leaves the old text or the new one.
func (f *folder) write(name, text string) error {
	file, err := os.OpenFile(f.file(name+".new"), os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	_, err = file.WriteString(text)
	if err := errors.Join(err, file.Sync(), file.Close()); err != nil {
		return err
	}
	return os.Rename(file.Name(), f.file(name))
}

// setStoreAside renames the NATS store, and returns its new path.
func (f *folder) setStoreAside() (string, error) {
	aside := f.store() + ".outdated-" + time.Now().UTC().Format("20060102-150405.000")
	return aside, os.Rename(f.store(), aside)
}
