package filelock

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

// plant leaves the lease of another process, and returns its file.
func plant(t *testing.T, path string, holder any, refreshed time.Time) string {
	t.Helper()
	file := filepath.Join(path+leaseSuffix, "other")
	record, err := json.Marshal(holder)
	if err := errors.Join(err, os.MkdirAll(filepath.Dir(file), 0o777), os.WriteFile(file, record, 0o644), os.Chtimes(file, refreshed, refreshed)); err != nil {
		t.Fatal(err)
	}
	return file
}

func elsewhere() process { return process{Host: "lab2", Boot: "another boot", PID: 1} }

func TestErrorsThatMeanNoLocks(t *testing.T) {
	for err, want := range map[error]bool{syscall.ENOSYS: true, syscall.ENOLCK: true, syscall.EOPNOTSUPP: true, syscall.EIO: false, ErrLocked: false, nil: false} {
		if unsupported(err) != want {
			t.Errorf("unsupported(%v) = %t", err, !want)
		}
	}
}

func TestLeaseIsExclusiveAndLeavesNothing(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "lock")
	for range 2 {
		lease, err := TryLease(path)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := TryLease(path); !errors.Is(err, ErrLocked) || !Leased(path, maxSkew) {
			t.Errorf("a second lease: %v; leased: %t", err, Leased(path, maxSkew))
		}
		if err := errors.Join(lease.Refresh(), lease.Close(), lease.Close()); err != nil {
			t.Error(err)
		}
		if left, _ := os.ReadDir(dir); len(left) > 0 || Leased(path, maxSkew) {
			t.Errorf("left: %v", left)
		}
	}
	if _, err := TryLease(filepath.Join(dir, "missing", "lock")); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("in a missing directory: %v", err)
	}
}

func TestLeaseOfAnotherMachine(t *testing.T) {
	now := time.Now() // of the file system, which knows no fake time
	for name, c := range map[string]struct {
		holder    any
		refreshed time.Time
		alive     bool
		min, max  time.Duration
	}{
		"it runs":                {elsewhere(), now.Add(time.Hour), true, refreshEvery, 2 * refreshEvery},
		"its clock is behind":    {elsewhere(), now.Add(-time.Hour), true, refreshEvery, 2 * refreshEvery},
		"it failed long ago":     {elsewhere(), now.Add(-time.Hour), false, leaseTimeout, leaseTimeout + refreshEvery},
		"it has just failed":     {elsewhere(), now.Add(time.Hour), false, leaseTimeout, leaseTimeout + refreshEvery},
		"its record was damaged": {"\x00", now.Add(-time.Hour), false, leaseTimeout, leaseTimeout + refreshEvery},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				path, began := filepath.Join(t.TempDir(), "lock"), time.Now()
				plant(t, path, c.holder, c.refreshed)
				if c.alive {
					time.AfterFunc(refreshEvery+time.Millisecond, func() { plant(t, path, c.holder, c.refreshed.Add(refreshEvery)) })
				}
				lease, err := TryLease(path)
				if err == nil {
					err = lease.Close()
				}
				if took := time.Since(began); c.alive && !errors.Is(err, ErrLocked) || !c.alive && err != nil || took < c.min || took > c.max {
					t.Errorf("after %s: %v", took, err)
				}
			})
		})
	}
}

func TestLeaseOfThisMachine(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("only Linux identifies processes")
	}
	path, child := filepath.Join(t.TempDir(), "lock"), exec.Command("true")
	plant(t, path, thisProcess(), time.Now().Add(-time.Hour))
	if _, err := TryLease(path); !errors.Is(err, ErrLocked) {
		t.Errorf("the lease of a stopped process: %v", err)
	}
	if err := child.Run(); err != nil {
		t.Fatal(err)
	}
	plant(t, path, process{Boot: thisProcess().Boot, PID: child.Process.Pid}, time.Now().Add(time.Hour))
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		lease, err := TryLease(path)
		if err != nil || lease.Close() != nil || time.Since(began) > 0 {
			t.Errorf("the lease of an ended process, after %s: %v", time.Since(began), err)
		}
	})
}

func TestHolderWhoseClockStandsStillKeepsItsLease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		path, stamp := filepath.Join(t.TempDir(), "lock"), time.Now().Add(-45*time.Second)
		holder := &Lease{file: plant(t, path, elsewhere(), stamp), record: []byte("{}"), reportLost: func() {}}
		refresh := func() {
			if err := errors.Join(holder.Refresh(), os.Chtimes(holder.file, stamp, stamp)); err != nil {
				t.Error(err)
			}
		}
		refresh()
		time.AfterFunc(refreshEvery+time.Millisecond, refresh)
		if _, err := TryLease(path); !errors.Is(err, ErrLocked) || !Leased(path, maxSkew) {
			t.Errorf("a second lease: %v; leased: %t", err, Leased(path, maxSkew))
		}
	})
}

func TestOnlyOneTakesALeaseOver(t *testing.T) { synctest.Test(t, testOnlyOneTakesALeaseOver) }

func testOnlyOneTakesALeaseOver(t *testing.T) {
	for round := range 10 {
		path := filepath.Join(t.TempDir(), "lock")
		plant(t, path, elsewhere(), time.Now().Add(-time.Hour))
		var winners atomic.Int32
		var takers sync.WaitGroup
		for range 8 {
			takers.Go(func() {
				if lease, err := TryLease(path); err == nil {
					winners.Add(1)
					t.Cleanup(func() { lease.Close() })
				} else if !errors.Is(err, ErrLocked) {
					t.Error(err)
				}
			})
		}
		if takers.Wait(); winners.Load() != 1 {
			t.Fatalf("round %d: %d holders", round, winners.Load())
		}
	}
}

func TestLeaseIsRefreshedUntilItIsLost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		path, old := filepath.Join(t.TempDir(), "lock"), time.Unix(1e6, 0)
		lease, err := TryLease(path)
		if err != nil {
			t.Fatal(err)
		}
		if err := os.Chtimes(lease.file, old, old); err != nil {
			t.Fatal(err)
		}
		time.Sleep(refreshEvery * 3 / 2)
		if c, err := readClaim(path + leaseSuffix); err != nil || !c.refreshed.After(old) || c.holder != thisProcess() {
			t.Errorf("after a refresh: %+v, %v", c, err)
		}
		if err := os.Remove(lease.file); err != nil {
			t.Fatal(err)
		}
		successor := plant(t, path, elsewhere(), old)
		<-lease.Lost()
		if err := lease.Refresh(); !errors.Is(err, ErrLost) {
			t.Errorf("Refresh of a lost lease: %v", err)
		}
		if err := errors.Join(lease.Close(), os.Remove(successor)); err != nil {
			t.Errorf("Close must leave the successor's lease: %v", err)
		}
	})
}

func TestHolderNamesTheMachine(t *testing.T) {
	path := filepath.Join(t.TempDir(), "lock")
	if got := Holder(path, "somebody"); got != "somebody" {
		t.Errorf("without a record: %q", got)
	}
	SetHolder(path, "worker w1")
	host, _ := os.Hostname()
	if got, want := Holder(path, ""), fmt.Sprintf("worker w1, process %d on %s", os.Getpid(), host); !strings.HasPrefix(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
