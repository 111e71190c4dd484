package search

import "sync"

// mutex is a lock that may be held while waiting for the network, as a study does when it commits a trial. It is built
// on a channel so that the fake clock of testing/synctest advances while a goroutine waits for it, which sync.Mutex
// would prevent.
type mutex struct {
	once sync.Once
	held chan struct{}
}

// Lock implements sync.Locker.
func (m *mutex) Lock() {
	m.once.Do(func() { m.held = make(chan struct{}, 1) })
	m.held <- struct{}{}
}

// Unlock implements sync.Locker.
func (m *mutex) Unlock() { <-m.held }
