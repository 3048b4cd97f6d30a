package postgres

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
)

// Prepare puts a new cluster into dir, for tests that start a server there. It copies a cached cluster, which takes a
// tenth of the time of initdb. All copies share one system identifier, so a test that moves data between servers must
// not use Prepare.
func Prepare(ctx context.Context, dir string) error {
	if err := prepare(ctx, dir); err != nil {
		return fmt.Errorf("postgres: prepare a cluster: %w", err)
	}
	return nil
}

func prepare(ctx context.Context, dir string) error {
	owner, err := findOwner()
	if err != nil {
		return err
	}
	if err := owner.makeDir(dir); err != nil {
		return err
	}
	shared, err := sharedCluster()
	if err != nil {
		return err
	}
	if _, err := os.Stat(shared); err == nil {
		return copyCluster(shared, dir)
	}
	if err := (&cluster{dir: dir, owner: owner}).open(ctx, false); err != nil {
		return err
	}
	// Fill the cache by rename, so that other processes never see a partial copy.
	if err := os.MkdirAll(filepath.Dir(shared), 0o700); err != nil {
		return err
	}
	fresh, err := os.MkdirTemp(filepath.Dir(shared), "new-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(fresh)
	if err := copyCluster(dir, fresh); err != nil {
		return err
	}
	// Another process may have filled the cache first.
	if err := os.Rename(fresh, shared); err != nil && !errors.Is(err, os.ErrExist) {
		return err
	}
	return nil
}

// sharedCluster returns the folder of the cached cluster. Its name includes the modification time of the postgres
// binary, so that an upgrade gets a new cache.
func sharedCluster() (string, error) {
	bin, err := FindBinaries()
	if err != nil {
		return "", err
	}
	program, err := os.Stat(filepath.Join(bin, "postgres"))
	if err != nil {
		return "", err
	}
	cache, err := os.UserCacheDir()
	if err != nil {
		return "", err
	}
	return filepath.Join(cache, "jetmesh-postgres", fmt.Sprintf("%x-%d", program.ModTime().UnixNano(), os.Getuid())), nil
}

func copyCluster(from, to string) error {
	out, err := exec.Command("cp", "-a", filepath.Join(from, "password"), filepath.Join(from, "data"), to).CombinedOutput()
	if err != nil {
		return fmt.Errorf("%w: %s", err, out)
	}
	return nil
}
