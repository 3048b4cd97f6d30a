package slowlock

import (
	"context"
	"math"
	"sync"

	"golang.org/x/sync/semaphore"
)

// A Mutex is like a [sync.RWMutex], and serves its waiters in order.
type Mutex struct {
	once    sync.Once
	weights *semaphore.Weighted
}

const exclusive = math.MaxInt32

func (m *Mutex) get() *semaphore.Weighted {
	m.once.Do(func() { m.weights = semaphore.NewWeighted(exclusive) })
	return m.weights
}

// Acquire fails only if its context ends.

func (m *Mutex) Lock()         { _ = m.get().Acquire(context.Background(), exclusive) }
func (m *Mutex) TryLock() bool { return m.get().TryAcquire(exclusive) }
func (m *Mutex) Unlock()       { m.get().Release(exclusive) }
func (m *Mutex) RLock()        { _ = m.get().Acquire(context.Background(), 1) }
func (m *Mutex) RUnlock()      { m.get().Release(1) }
