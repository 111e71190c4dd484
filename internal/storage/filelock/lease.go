package filelock

import (
	"bytes"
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
// holder. The holder rewrites that file every refreshEvery, with another random last line.
//
//	acquire    fill a temporary directory, and rename it: that fails if a lease exists
//	release    remove the file, then the directory
//	take over  the same, once the holder has ended or the taker has watched the file stay unchanged for leaseTimeout
//
// Only an empty directory can be removed. So if two processes take over at once, the slower one cannot
// remove the new lease. The age of the file proves nothing: the holder's clock may have stamped it, as on Lustre.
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
	record []byte // the first line of file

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
	if err := os.WriteFile(own, record, 0o644); err != nil {
		return err
	}
	var first *claim
	for began := time.Now(); ; {
		overdue := time.Since(began) > leaseTimeout // by the monotonic clock
		switch c, err := readClaim(dir); {
		case err != nil:
			return err
		case c == nil:
			_ = os.Remove(dir) // succeeds only if it is empty
			err := atomicfile.Rename(filepath.Dir(own), dir)
			if taken := errors.Is(err, fs.ErrExist); taken && first != nil { // by another process that has waited
				return ErrLocked
			} else if !taken || overdue {
				return err
			}
		case first != nil && (c.file != first.file || c.text != first.text || !c.refreshed.Equal(first.refreshed)), c.holder.state() == running:
			return ErrLocked
		case c.holder.state() == ended || overdue && first != nil:
			if err := removeClaim(c.file); err != nil {
				return err
			}
			continue
		case first == nil:
			first, began = c, time.Now()
		}
		time.Sleep(pollEvery)
	}
}

// claim is a lease as other processes see it.
type claim struct {
	file      string
	holder    process
	text      string
	refreshed time.Time // the only sign of life of release 0.5
}

// readClaim returns the lease in dir, or nil if there is none.
func readClaim(dir string) (*claim, error) {
	var f *os.File
	err := atomicfile.WhileBusy(func() error {
		entries, err := os.ReadDir(dir)
		if len(entries) > 0 {
			f, err = os.Open(filepath.Join(dir, entries[0].Name())) // unlike Stat, this makes NFS ask the server
		}
		return err
	})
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
	text, _ := io.ReadAll(io.LimitReader(f, 4096)) // the holder is then unknown
	c := &claim{file: f.Name(), text: string(text), refreshed: info.ModTime()}
	if json.NewDecoder(bytes.NewReader(text)).Decode(&c.holder) != nil { // as after a power failure
		c.holder = process{}
	}
	return c, nil
}

// removeClaim removes the file of a lease, which other processes may be reading or removing.
func removeClaim(file string) error {
	if err := atomicfile.WhileBusy(func() error { return os.Remove(file) }); !gone(err) {
		return err
	}
	return nil
}

// maxSkew is the difference between clocks that leased allows for.
const maxSkew = time.Hour

// leased reports whether somebody may hold the lease of path. It cannot wait for a sign of life, and takes nothing over.
func leased(path string) bool {
	c, err := readClaim(path + leaseSuffix)
	if c == nil {
		return err != nil
	}
	state := c.holder.state()
	return state == running || state == unknown && time.Since(c.refreshed) < maxSkew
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
		_, err = fmt.Fprintf(f, "%s\n%s\n", l.record, rand.Text())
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
	if err := removeClaim(l.file); err != nil {
		return err
	}
	_ = os.Remove(filepath.Dir(l.file)) // another process may hold it by now
	return nil
}
