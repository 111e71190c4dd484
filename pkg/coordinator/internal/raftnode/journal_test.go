package raftnode

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/lockstep-ml/lockstep/internal/storage/filelock"
)

// openLeased opens the store in dir as on a file system without locks.
func openLeased(t *testing.T, dir string) (*logStore, error) {
	lease, err := filelock.TryLease(filepath.Join(dir, lockFile))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { lease.Close() })
	return openLocked(dir, lease, true, nil)
}

// journalDir returns a directory with an empty journal.
func journalDir(t *testing.T) string {
	dir := t.TempDir()
	s, err := openLeased(t, dir)
	if err != nil || s.close() != nil || !isJournal(filepath.Join(dir, logFile)) {
		t.Fatal("no journal:", err)
	}
	return dir
}

func mustOpen(t *testing.T, dir string) *logStore {
	t.Helper()
	s, err := openLogStore(dir, true, nil)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { s.close() })
	return s
}

// dump returns the content of a database as text.
func dump(db database) string {
	var b strings.Builder
	first, last, err := db.bounds()
	fmt.Fprintln(&b, first, last, err)
	err = errors.Join(
		db.scan(func(index uint64, entry []byte) error { _, err := fmt.Fprintln(&b, index, entry); return err }),
		db.read(varBucket(), []byte("term"), func(value []byte) error { _, err := fmt.Fprintln(&b, value); return err }))
	return fmt.Sprint(b.String(), err)
}

func TestJournalBehavesLikeBolt(t *testing.T) {
	r, dir := rand.New(rand.NewPCG(1, 2)), journalDir(t)
	bolt, journal := mustOpen(t, t.TempDir()), mustOpen(t, dir)
	for step := range 150 {
		last, _ := bolt.LastIndex()
		n, kind := r.Uint64N(4), r.IntN(12)
		for _, s := range []*logStore{bolt, journal} {
			var err error
			switch kind {
			case 0:
				err = s.DeleteRange(0, last/2)
			case 1:
				err = s.DeleteRange(last-min(n, last), last)
			case 2:
				err = s.SetUint64([]byte("term"), uint64(step))
			default:
				err = s.StoreLogs([]*raft.Log{{Index: last + 1, Data: key(n)[n:]}, {Index: last + 2, Term: uint64(step)}})
			}
			if err != nil {
				t.Fatal(err)
			}
		}
		if step%25 == 24 {
			journal.close()
			journal = mustOpen(t, dir)
		}
		if got, want := dump(journal.db), dump(bolt.db); got != want {
			t.Fatalf("step %d:\n%s\nwant\n%s", step, got, want)
		}
	}
}

func sampleJournal() (text []byte, lastRecord int) {
	text = append([]byte(journalMagic), encodeRecord(varBucket(), pair{[]byte("term"), key(3)})...)
	text = append(text, encodeRecord(logBucket(), pair{key(1), []byte("one")})...)
	return append(text, encodeRecord(logBucket(), pair{key(2), []byte("two")}, pair{key(3), []byte("three")})...), len(text)
}

// Only the last record may be torn, and then all of it is dropped. Damage before it is refused.
func TestJournalAfterACrash(t *testing.T) {
	good, lastRecord := sampleJournal()
	for at := range good {
		flipped := bytes.Clone(good)
		flipped[at] ^= 1
		if at < lastRecord {
			if err := newJournal("", true).load(flipped); err == nil || !strings.Contains(err.Error(), "damaged") {
				t.Errorf("byte %d is damaged: %v", at, err)
			}
			continue
		}
		for _, torn := range [][]byte{flipped, good[:at], append(bytes.Clone(good[:at]), make([]byte, 100)...)} {
			if j := newJournal("", true); j.load(torn) != nil || j.last != 1 || len(j.vars) != 1 {
				t.Errorf("torn at byte %d: %s", at, dump(j))
			}
		}
	}
}

func FuzzJournal(f *testing.F) {
	good, lastRecord := sampleJournal()
	f.Add(good[len(journalMagic):], good[lastRecord+recordHeader:])
	f.Fuzz(func(t *testing.T, records, body []byte) {
		j := newJournal("", true)
		if j.load(append(append([]byte(journalMagic), seal(append(make([]byte, recordHeader), body...))...), records...)) == nil && j.first > j.last {
			t.Error(dump(j))
		}
	})
}

func TestFormerHolderCannotWrite(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("Windows does not replace an open file")
	}
	dir := journalDir(t)
	former := mustOpen(t, dir)
	if err := errors.Join(former.StoreLog(&raft.Log{Index: 1}), os.RemoveAll(filepath.Join(dir, lockFile+".lease"))); err != nil {
		t.Fatal(err)
	}
	next := mustOpen(t, dir)
	if err := former.StoreLog(&raft.Log{Index: 2}); !errors.Is(err, filelock.ErrLost) {
		t.Errorf("a write after the takeover: %v", err)
	}
	if err := (&Node{store: former}).WatchLock(t.Context()); !errors.Is(err, filelock.ErrLost) {
		t.Errorf("WatchLock: %v", err)
	}
	_ = former.db.put(logBucket(), pair{key(2), encodeLog(&raft.Log{})}) // it had passed the check before it stood still
	next.close()
	if last, err := mustOpen(t, dir).LastIndex(); last != 1 || err != nil {
		t.Errorf("last entry %d, %v", last, err)
	}
}

func TestBoltFileNeedsLocks(t *testing.T) {
	dir := t.TempDir()
	mustOpen(t, dir)
	if _, err := openLeased(t, dir); err == nil || !strings.Contains(err.Error(), "move "+dir+" to a local disk") {
		t.Error(err)
	}
}
