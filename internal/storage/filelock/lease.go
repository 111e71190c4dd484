package filelock

import (
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"sync"
	"syscall"
	"time"

	"github.com/lockstep-ml/lockstep/internal/storage/atomicfile"
)

// The lease of PATH is the directory PATH.lease with one file, which has a random name and describes the
// holder. The holder rewrites that file every refreshEvery.
//
//	acquire    fill a temporary directory, and rename it: that fails if a lease exists
//	release    remove the file, then the directory
//	take over  the same, once the holder has ended or has not refreshed the file for leaseTimeout
//
// Only an empty directory can be removed. So if two processes take over at once, the slower one cannot
// remove the new lease. Ages are differences of modification times, so only the file server's clock counts.
const (
	leaseSuffix  = ".lease"
	refreshEvery = time.Second
	leaseTimeout = 30 * time.Second
	pollEvery    = 200 * time.Millisecond
)

// ErrLost means that a lease was taken over or deleted: stop writing to what it protects.
var ErrLost = errors.New("the lock was taken over by another process, or deleted")

// Lease is a lock that needs no locks from the file system. It excludes only other leases.
type Lease struct {
	file   string // describes the holder
	record []byte // the content of file

	stop       func() // ends the refreshing goroutine, and waits for it
	lost       chan struct{}
	reportLost func()
}

// TryLease holds the lease of path until the result is closed, or returns ErrLocked. If the holder is on another
// machine, in another container or from before a reboot, TryLease waits until it shows a sign of life, which takes
// about a second, or until it has shown none for 30 seconds.
func TryLease(path string) (*Lease, error) {
	name := rand.Text()
	dir, tmp := path+leaseSuffix, path+"."+name+atomicfile.TempSuffix
	record, err := json.Marshal(thisProcess())
	if err == nil {
		err = os.Mkdir(tmp, 0o777)
	}
	if err == nil {
		defer os.RemoveAll(tmp)
		err = acquire(dir, filepath.Join(tmp, name), record)
	}
	if errors.Is(err, ErrLocked) {
		return nil, err
	} else if err != nil {
		return nil, fmt.Errorf("lock %s: %w", path, err)
	}
	l := &Lease{file: filepath.Join(dir, name), record: record, lost: make(chan struct{})}
	l.reportLost = sync.OnceFunc(func() { close(l.lost) })
	quit := make(chan struct{})
	var refreshing sync.WaitGroup
	refreshing.Go(func() { l.keepFresh(quit) })
	l.stop = sync.OnceFunc(func() {
		close(quit)
		refreshing.Wait()
	})
	return l, nil
}

// acquire writes record to the file own, and renames the directory of that file to dir.
func acquire(dir, own string, record []byte) error {
	var first *claim
	for began := time.Now(); ; {
		now, err := stamp(own, record)
		if err != nil {
			return err
		}
		overdue := time.Since(began) > leaseTimeout // bounds the wait even if the server's clock was set back
		switch c, err := readClaim(dir); {
		case err != nil:
			return err
		case c == nil:
			_ = os.Remove(dir) // succeeds only if it is empty
			if err := atomicfile.Rename(filepath.Dir(own), dir); !errors.Is(err, fs.ErrExist) || overdue {
				return err
			}
		case first != nil && (c.file != first.file || !c.refreshed.Equal(first.refreshed)), c.holder.state() == running:
			return ErrLocked
		case c.abandoned(now) || overdue && first != nil:
			if err := os.Remove(c.file); err != nil && !gone(err) {
				return err
			}
			continue
		case first == nil:
			first, began = c, time.Now()
		}
		time.Sleep(pollEvery)
	}
}

// stamp writes a file, and returns the time by the clock of its file system.
func stamp(path string, content []byte) (time.Time, error) {
	if err := os.WriteFile(path, content, 0o644); err != nil {
		return time.Time{}, err
	}
	info, err := os.Stat(path)
	if err != nil {
		return time.Time{}, err
	}
	return info.ModTime(), nil
}

// claim is a lease as other processes see it.
type claim struct {
	file      string
	holder    process
	refreshed time.Time
}

// readClaim returns the lease in dir, or nil if there is none.
func readClaim(dir string) (*claim, error) {
	var f *os.File
	entries, err := os.ReadDir(dir)
	if len(entries) > 0 {
		f, err = os.Open(filepath.Join(dir, entries[0].Name())) // unlike Stat, this makes NFS ask the server
	}
	if f == nil {
		if gone(err) {
			err = nil
		}
		return nil, err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return nil, err
	}
	c := &claim{file: f.Name(), refreshed: info.ModTime()}
	if json.NewDecoder(io.LimitReader(f, 4096)).Decode(&c.holder) != nil { // as after a power failure
		c.holder = process{}
	}
	return c, nil
}

// abandoned reports whether the lease may be taken over.
func (c *claim) abandoned(now time.Time) bool {
	state := c.holder.state()
	return state == ended || state == unknown && now.Sub(c.refreshed) > leaseTimeout
}

// leased reports whether somebody holds the lease of path, by the clock of this machine.
func leased(path string) bool {
	c, err := readClaim(path + leaseSuffix)
	return err != nil || c != nil && !c.abandoned(time.Now())
}

// gone reports whether an error means that a file was removed, by this machine or another.
func gone(err error) bool { return errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ESTALE) }

func (l *Lease) keepFresh(quit <-chan struct{}) {
	tick := time.NewTicker(refreshEvery)
	defer tick.Stop()
	for {
		select {
		case <-quit:
			return
		case <-tick.C:
			_ = l.Refresh() // Lost reports the error
		}
	}
}

// Refresh renews the lease, or returns ErrLost. A lease renews itself, but not while its machine is suspended or
// cut off from the file server. So call Refresh before a write that must never have a second writer.
func (l *Lease) Refresh() error {
	f, err := os.OpenFile(l.file, os.O_WRONLY, 0)
	if err == nil {
		_, err = f.Write(l.record)
		err = errors.Join(err, f.Close())
	}
	if !gone(err) {
		return nil // after other errors, the lease holds until somebody takes it over
	}
	l.reportLost()
	return ErrLost
}

// Lost returns a channel that is closed once Refresh has found the lease lost.
func (l *Lease) Lost() <-chan struct{} { return l.lost }

// Close releases the lease.
func (l *Lease) Close() error {
	l.stop()
	if err := os.Remove(l.file); err != nil && !gone(err) {
		return err
	}
	_ = os.Remove(filepath.Dir(l.file)) // another process may hold it by now
	return nil
}
