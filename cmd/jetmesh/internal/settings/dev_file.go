package settings

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/gofrs/flock"
	"github.com/jackc/pgx/v5/pgconn"
)

// A Dev tells commands how to reach a running `jetmesh dev`. Each dev keeps it in a file of its own, and holds a lock on
// that file. The lock ends with the process, so a killed dev's addresses are never used, whoever has its ports or pid now.
type Dev struct {
	Host        string   `json:"host"` // the machine, since several may share a home folder; Announce sets it
	Data        string   `json:"data"` // the state folder
	DatabaseURL string   `json:"databaseUrl"`
	Databases   []string `json:"databases"`   // the DatabaseAddress of every database that it relays
	OperatorURL string   `json:"operatorUrl"` // NATS, as the user admin
	ProgramURL  string   `json:"programUrl"`  // NATS, as the user handler
	AdminURL    string   `json:"adminUrl"`    // "" if the admin API is off
	Schema      string   `json:"schema"`
	Prefix      string   `json:"prefix"`
}

// DatabaseAddress returns the hosts, ports and database that a URL means with this process's PG variables. It returns ""
// for an invalid URL.
func DatabaseAddress(url string) string {
	cfg, err := pgconn.ParseConfig(url)
	if err != nil {
		return ""
	}
	address := fmt.Sprintf("%s:%d", cfg.Host, cfg.Port)
	for _, other := range cfg.Fallbacks {
		if other.Host != cfg.Host || other.Port != cfg.Port {
			address += fmt.Sprintf(",%s:%d", other.Host, other.Port)
		}
	}
	return address + "/" + cfg.Database
}

// Announce lets the user's commands find this dev, until withdraw is called or the process ends.
func (d Dev) Announce(environ []string) (withdraw func() error, err error) {
	dir, err := makeDevFolder(environ)
	if err != nil {
		return nil, err
	}
	// This checks the folder, and removes the files of killed devs.
	if _, err := runningDevs(environ); err != nil && !errors.Is(err, errOtherHost) {
		return nil, err
	}
	if d.Host, err = os.Hostname(); err != nil {
		return nil, err
	}
	// Names sort by age. The file gets its name only when it is complete and locked.
	draft, err := os.CreateTemp(dir, fmt.Sprintf("%d-*", time.Now().UnixNano()))
	if err != nil {
		return nil, err
	}
	path := draft.Name() + ".json"
	lock := flock.New(draft.Name())
	if err := errors.Join(json.NewEncoder(draft).Encode(d), draft.Close(), lock.Lock(), os.Rename(draft.Name(), path)); err != nil {
		return nil, errors.Join(err, removeIfExists(draft.Name()), lock.Unlock())
	}
	return func() error { return errors.Join(removeIfExists(path), lock.Unlock()) }, nil
}

func removeIfExists(path string) error {
	if err := os.Remove(path); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// devFolder returns the folder of the user's dev files, which does not depend on --data, or "" for a user without a home.
func devFolder(environ []string) string {
	env := variablesIn(environ)
	if state := env["XDG_STATE_HOME"]; filepath.IsAbs(state) {
		return filepath.Join(state, "jetmesh-dev")
	}
	if home := env["HOME"]; filepath.IsAbs(home) {
		return filepath.Join(home, ".local", "state", "jetmesh-dev")
	}
	return ""
}

// makeDevFolder creates the folder, unless that would put it into a folder of another user, as under sudo -E.
func makeDevFolder(environ []string) (string, error) {
	dir := devFolder(environ)
	if dir == "" {
		return "", errors.New("neither HOME nor XDG_STATE_HOME is set")
	}
	existing := dir
	info, err := os.Stat(existing)
	for errors.Is(err, fs.ErrNotExist) && existing != filepath.Dir(existing) {
		existing = filepath.Dir(existing)
		info, err = os.Stat(existing)
	}
	if err != nil {
		return "", err
	}
	if err := checkOwner(existing, info); err != nil {
		return "", err
	}
	return dir, os.MkdirAll(dir, 0o700)
}

// runningDevs lists the user's running devs, oldest first. The error tells of a folder or files that it did not trust.
func runningDevs(environ []string) (running []Dev, err error) {
	dir := devFolder(environ)
	if dir == "" {
		return nil, nil
	}
	folder, err := os.OpenRoot(dir) // read from the folder that was checked, even if its path is redirected meanwhile
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	defer folder.Close()
	if err := checkPrivate(folder, "."); err != nil {
		return nil, err
	}
	entries, err := fs.ReadDir(folder.FS(), ".")
	for _, entry := range entries {
		if !strings.HasSuffix(entry.Name(), ".json") {
			continue
		}
		switch dev, runs, readErr := readDev(folder, entry.Name()); {
		case runs:
			running = append(running, dev)
		case readErr != nil && !errors.Is(readErr, fs.ErrNotExist): // a dev may stop meanwhile
			err = readErr
		}
	}
	return running, err
}

var errOtherHost = errors.New("it was started on the host")

// readDev reads one file, and removes it if its dev has died.
func readDev(folder *os.Root, name string) (dev Dev, runs bool, err error) {
	if err := checkPrivate(folder, name); err != nil {
		return dev, false, err
	}
	path := filepath.Join(folder.Name(), name)
	lock := flock.New(path, flock.SetFlag(os.O_RDONLY))
	dead, err := lock.TryRLock() // shared, so that two commands do not take each other for dev
	if err != nil {
		return dev, false, err
	}
	if dead {
		return dev, false, errors.Join(folder.Remove(name), lock.Unlock())
	}
	text, err := folder.ReadFile(name)
	if err != nil {
		return dev, false, err
	}
	if err := json.Unmarshal(text, &dev); err != nil {
		return dev, false, fmt.Errorf("%s: %w", path, err)
	}
	if host, _ := os.Hostname(); dev.Host != host {
		return dev, false, fmt.Errorf("%w %s; if this machine has been renamed, restart dev", errOtherHost, dev.Host)
	}
	return dev, true, nil
}

// checkPrivate fails unless only this user has access to a file or folder.
func checkPrivate(folder *os.Root, name string) error {
	info, err := folder.Lstat(name)
	if err != nil {
		return err
	}
	path := filepath.Join(folder.Name(), name)
	if err := checkOwner(path, info); err != nil {
		return err
	}
	if info.Mode().Perm()&0o077 != 0 {
		return fmt.Errorf("other users have access to %s; remove it, and restart dev", path)
	}
	return nil
}
