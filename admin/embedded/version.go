package embedded

import (
	"context"
	"fmt"
	"os"
	"strconv"
	"sync"
	"time"

	"jetmesh/internal/retry"
)

// A store's version tells it from older copies of its folder. It rises at each start and stop, and every
// versionInterval. The folder has it before Postgres, so neither a crash nor an older backup of Postgres makes the
// store look outdated.
const (
	versionFile     = "version"
	versionInterval = time.Minute
)

// version returns 0 for a folder without the file.
func (f *folder) version() int64 {
	text, _ := os.ReadFile(f.file(versionFile))
	n, _ := strconv.ParseInt(string(text), 10, 64)
	return n
}

func (f *folder) raiseVersion() error {
	if err := f.write(versionFile, strconv.FormatInt(f.version()+1, 10)); err != nil {
		return fmt.Errorf("embedded: Config.Dir: %w", err)
	}
	return nil
}

// storeVersion is part of the lease's document. It names its folder, because a stored version may be that of another folder than storeFolder.
const storeVersion = `'version', $2::bigint, 'versionOf', $3::text`

// raiseVersion makes the copies of the folder outdated. After a failure they pass for current until the next call.
func (l *lease) raiseVersion(ctx context.Context) {
	if l.folder.raiseVersion() == nil {
		_ = l.update(ctx, `document = (document::jsonb || jsonb_build_object(`+storeVersion+`))::json`, l.folder.version(), l.folder.id)
	}
}

// keepVersion raises the version until stop is called, and once more then.
func (l *lease) keepVersion(held context.Context) (stop func()) {
	ctx, cancel := context.WithCancel(held)
	var raising sync.WaitGroup
	raising.Go(func() {
		for range retry.Every(ctx, versionInterval) {
			l.raiseVersion(ctx)
		}
	})
	return func() {
		cancel()
		raising.Wait()
		l.raiseVersion(held)
	}
}
