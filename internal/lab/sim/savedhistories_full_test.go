//go:build full

package sim

import (
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"testing"
)

// The histories in testdata once broke a rule. The seeds keep the search itself working.
func TestKeptHistoriesAndSeedsBreakNoRule(t *testing.T) {
	t.Parallel()
	histories := map[string]History{}
	for _, file := range must(filepath.Glob("testdata/*.txt")) {
		histories[file] = must(Parse(string(must(os.ReadFile(file)))))
	}
	for _, seed := range []uint64{1, 2, 4} {
		histories[fmt.Sprint("seed ", seed)] = Generate(seed)
	}
	players := make(chan *player, 2)
	for range cap(players) {
		players <- newPlayer(t)
	}
	var playing sync.WaitGroup
	for name, h := range histories {
		p := <-players
		playing.Go(func() {
			defer func() { players <- p }()
			for _, v := range p.judge(h).Violations {
				t.Errorf("%s: %s\n%s", name, v, h)
			}
		})
	}
	playing.Wait()
}
