package postgres

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"time"
)

const superuser = "postgres"

// cluster is a server's data folder, with the binaries and password that belong to it.
type cluster struct {
	dir      string
	owner    *systemUser
	bin      string // folder of the binaries
	version  string // major version of the binaries
	password string
}

func (c *cluster) path(name string) string { return filepath.Join(c.dir, name) }

// open selects matching binaries, and creates the cluster if it does not exist.
func (c *cluster) open(ctx context.Context, durable bool) error {
	version, err := os.ReadFile(c.path("data/PG_VERSION"))
	exists := err == nil
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := c.chooseBinaries(strings.TrimSpace(string(version))); err != nil {
		return err
	}
	if !exists {
		return c.create(ctx, durable)
	}
	info, err := os.Stat(c.path("data"))
	if err != nil {
		return err
	}
	if uid, _ := ownerOf(info); uid != c.owner.uid {
		return fmt.Errorf("%s belongs to user id %d, but the server would run as user id %d: "+
			"run as that user or choose another folder", c.path("data"), uid, c.owner.uid)
	}
	password, err := os.ReadFile(c.path("password"))
	if err != nil {
		return fmt.Errorf("password of the cluster: %w (restore the file, or remove %s to start empty)", err, c.dir)
	}
	c.password = strings.TrimSpace(string(password))
	return nil
}

// chooseBinaries selects the preferred installation. For an existing cluster it selects one of the cluster's major
// version, so that the cluster keeps working when a newer package is installed beside the old one.
func (c *cluster) chooseBinaries(version string) error {
	found := installedBinDirs(installDirs)
	if len(found) == 0 {
		return ErrNoBinaries
	}
	var have []string
	for _, bin := range found {
		major, err := c.owner.majorVersion(c.dir, bin)
		if err != nil {
			return err
		}
		if version == "" || version == major {
			c.bin = bin
			c.version = major
			return nil
		}
		have = append(have, fmt.Sprintf("%s (%s)", major, bin))
	}
	return fmt.Errorf("the cluster in %s was made by PostgreSQL %s, but installed is PostgreSQL %s: "+
		"install version %s, or move the folder away to start empty",
		c.path("data"), version, strings.Join(have, ", "), version)
}

// create runs initdb in a temporary folder and then renames it. A crash in between leaves only a folder that the next
// start removes.
func (c *cluster) create(ctx context.Context, durable bool) error {
	fresh := c.path("data.new")
	if err := os.RemoveAll(fresh); err != nil {
		return fmt.Errorf("remove the rest of an interrupted initdb: %w", err)
	}
	if err := os.Mkdir(fresh, 0o700); err != nil {
		return err
	}
	if err := c.owner.chown(fresh); err != nil {
		return err
	}
	if err := c.newPassword(); err != nil {
		return err
	}
	args := []string{
		"-D", fresh, "-U", superuser, "-A", "scram-sha-256", "--pwfile", c.path("password"),
		// The C locale exists everywhere, and its order does not change under an
		// index when the C library is updated.
		"-E", "UTF8", "--locale=C",
	}
	if !durable {
		args = append(args, "--no-sync")
	}
	cmd := exec.CommandContext(ctx, filepath.Join(c.bin, "initdb"), args...)
	cmd.Dir = c.dir
	cmd.Env = environment()
	cmd.SysProcAttr = attributes(c.owner, syscall.SIGKILL)
	cmd.WaitDelay = 10 * time.Second // initdb's children may keep its output open a little longer
	running, err := c.lockWhenUnused(ctx)
	if err != nil {
		return err
	}
	cmd.ExtraFiles = []*os.File{running}
	runtime.LockOSThread() // the death signal fires when the starting thread ends
	out, err := cmd.CombinedOutput()
	runtime.UnlockOSThread()
	running.Close()
	if err != nil {
		if ctx.Err() != nil {
			err = ctx.Err()
		}
		return fmt.Errorf("initdb: %w: %s", err, tail(string(out)))
	}
	if err := os.Rename(fresh, c.path("data")); err != nil {
		return err
	}
	if durable {
		return syncDir(c.dir)
	}
	return nil
}

// newPassword writes a new random password for initdb and for later starts.
func (c *cluster) newPassword() error {
	c.password = rand.Text()
	name := c.path("password")
	if err := os.Remove(name); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	f, err := os.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	_, err = f.WriteString(c.password + "\n")
	return errors.Join(err, f.Sync(), f.Close(), c.owner.chown(name))
}

func syncDir(dir string) error {
	d, err := os.Open(dir)
	if err != nil {
		return err
	}
	return errors.Join(d.Sync(), d.Close())
}

// environment returns the server's minimal environment. The user's PG* and locale variables would change how the server
// starts, and the language of its messages.
func environment() []string {
	return []string{"PATH=" + os.Getenv("PATH"), "LC_ALL=C", "TZ=UTC"}
}

// tail returns the last lines of text, for an error message.
func tail(text string) string {
	const maxBytes = 2000
	text = strings.TrimSpace(text)
	if len(text) > maxBytes {
		text = text[len(text)-maxBytes:]
		_, text, _ = strings.Cut(text, "\n")
	}
	return text
}
