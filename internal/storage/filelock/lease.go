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

// The lease for PATH is a directory PATH.lease that contains one file. The file has a random name and describes the
// holder. As a heartbeat, the holder rewrites the file every refreshEvery with a new random last line.
//
//   - To acquire the lease, fill a temporary directory and rename it. The rename fails if a lease exists.
//   - To release the lease, remove the file and then the directory.
//   - To take over the lease, release it on the holder's behalf. This is allowed once the holder has
//     exited, or once the new owner has watched the file stay unchanged for leaseTimeout.
//
// Only an empty directory can be removed. If two processes take over at once, the slower one therefore cannot remove
// the faster one's new lease. The file's modification time is not evidence of a stale lease, because it may come from
// the holder's clock, as on Lustre.
const (
	leaseSuffix  = ".lease"
	refreshEvery = time.Second
	leaseTimeout = 30 * time.Second
	pollEvery    = 200 * time.Millisecond
)

// ErrLost means that a lease was taken over or deleted. Stop writing to the files that it protected.
var ErrLost = errors.New("the lock was taken over by another process, or deleted")

// Lease is a lock for file systems that do not support locking. It excludes only other leases, not ordinary file locks.
type Lease struct {
	file   string // file is the path of the file that describes the lease's holder.
	record []byte // record is the JSON description of this process, which is the file's first line.

	stop       func() // stop stops the goroutine that refreshes the lease, and waits for it to exit.
	lost       chan struct{}
	reportLost func()
}

// TryLease acquires the lease for path until the result is closed, or returns ErrLocked.
//
// If the current holder is on another machine, in another container or from before a reboot, TryLease cannot check its
// process. It then waits for the holder's next heartbeat, which takes about a second. If there is no heartbeat for 30
// seconds, it takes the lease over.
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
	if err != nil {
		return nil, fmt.Errorf("cannot lock %s: %w", path, err)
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

// acquire takes the lease that is represented by the directory dir. It writes the description of this process to a file
// in a temporary directory, and then renames that directory to dir. The parameter own is the path of that file. If a
// dead process holds the lease, acquire removes that lease first.
func acquire(dir, own string, record []byte) error {
	if err := os.WriteFile(own, record, 0o644); err != nil {
		return err
	}
	var first *claim
	for began := time.Now(); ; {
		// This uses the monotonic clock, so changes of the system time do not matter.
		overdue := time.Since(began) > leaseTimeout
		switch c, err := readClaim(dir); {
		case err != nil:
			return err
		case c == nil:
			_ = os.Remove(dir) // This removes the directory only if it is empty, so it cannot destroy a live lease.
			err := atomicfile.Rename(filepath.Dir(own), dir)
			// If the directory exists although this process has been waiting for it, another waiting process took over
			// the lease first.
			if taken := errors.Is(err, fs.ErrExist); taken && first != nil {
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

// claim is the state of a lease as read from disk by a process that does not hold it.
type claim struct {
	file   string
	holder process
	text   string
	// refreshed is the modification time of the lease's file. For a holder that runs release 0.5, this time is the only
	// heartbeat.
	refreshed time.Time
}

// readClaim returns the lease in dir, or nil if there is none.
func readClaim(dir string) (*claim, error) {
	var f *os.File
	err := atomicfile.WhileBusy(func() error {
		entries, err := os.ReadDir(dir)
		if len(entries) > 0 {
			// Unlike Stat, Open forces NFS to revalidate its cache with the server.
			f, err = os.Open(filepath.Join(dir, entries[0].Name()))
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
	text, _ := io.ReadAll(io.LimitReader(f, 4096)) // Ignore the error: the holder is then treated as unknown.
	c := &claim{file: f.Name(), text: string(text), refreshed: info.ModTime()}
	// The file can be corrupt, for example after a power failure.
	if json.NewDecoder(bytes.NewReader(text)).Decode(&c.holder) != nil {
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

// maxSkew is the largest clock difference between machines that is tolerated when judging a lease by its age.
const maxSkew = time.Hour

// Leased reports whether any process might hold the lease for path. A holder on another machine counts as gone once its
// last heartbeat is older than maxSilence. Leased neither waits for a heartbeat nor takes the lease over.
func Leased(path string, maxSilence time.Duration) bool {
	c, err := readClaim(path + leaseSuffix)
	if c == nil {
		return err != nil
	}
	state := c.holder.state()
	return state == running || state == unknown && time.Since(c.refreshed) < maxSilence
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
			_ = l.Refresh() // Ignore the error: a lost lease is reported through the Lost channel.
		}
	}
}

// Refresh renews the lease, or returns ErrLost. A lease is renewed automatically, but not while the machine is
// suspended or disconnected from the file server. Call Refresh before any write that must never race with another
// process.
func (l *Lease) Refresh() error {
	f, err := os.OpenFile(l.file, os.O_WRONLY, 0)
	if err == nil {
		_, err = fmt.Fprintf(f, "%s\n%s\n", l.record, rand.Text())
		err = errors.Join(err, f.Close())
	}
	if !gone(err) {
		return nil // After any other error, the lease remains valid until another process takes it over.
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
	_ = os.Remove(filepath.Dir(l.file)) // Ignore the error: another process may already have acquired the lease.
	return nil
}
