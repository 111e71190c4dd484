package raftnode

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

func TestStore(t *testing.T) {
	t.Run("bbolt", func(t *testing.T) { synctest.Test(t, func(t *testing.T) { testStore(t, t.TempDir()) }) })
	t.Run("journal", func(t *testing.T) { synctest.Test(t, func(t *testing.T) { testStore(t, journalDir(t)) }) })
}

func testStore(t *testing.T, dir string) {
	s, err := openLogStore(dir, false, nil)
	if err != nil {
		t.Fatal(err)
	}
	if first, err := s.FirstIndex(); first != 0 || err != nil {
		t.Errorf("first of none: %d, %v", first, err)
	}
	at := time.Unix(7, 8)
	entries := []*raft.Log{
		{Index: 5, Term: 2, Type: raft.LogCommand, Data: []byte("five"), Extensions: []byte("ext"), AppendedAt: at},
		{Index: 6, Term: 2, Type: raft.LogNoop}, {Index: 7, Term: 3, Data: []byte("seven")}, {Index: 300, Term: 3, Data: []byte("x")},
	}
	if err := errors.Join(s.StoreLogs(entries[:3]), s.StoreLog(entries[3]), s.SetUint64([]byte("term"), 9), s.Set([]byte("vote"), []byte("c1"))); err != nil {
		t.Fatal(err)
	}
	if err := s.close(); err != nil {
		t.Fatal(err)
	}
	if s, err = openLogStore(dir, false, nil); err != nil {
		t.Fatal(err)
	}
	defer s.close()
	for _, want := range entries {
		var got raft.Log
		if err := s.GetLog(want.Index, &got); err != nil || !got.AppendedAt.Equal(want.AppendedAt) || got.Type != want.Type ||
			got.Term != want.Term || !bytes.Equal(got.Data, want.Data) || !bytes.Equal(got.Extensions, want.Extensions) {
			t.Errorf("entry %d: %+v, %v", want.Index, got, err)
		}
	}
	if err := s.DeleteRange(0, 6); err != nil {
		t.Fatal(err)
	}
	first, err1 := s.FirstIndex()
	last, err2 := s.LastIndex()
	if first != 7 || last != 300 || err1 != nil || err2 != nil {
		t.Errorf("after deletion %d..%d, %v, %v", first, last, err1, err2)
	}
	if err := s.GetLog(6, new(raft.Log)); !errors.Is(err, raft.ErrLogNotFound) {
		t.Errorf("deleted entry: %v", err)
	}
	if n, err := s.GetUint64([]byte("term")); n != 9 || err != nil {
		t.Errorf("term %d, %v", n, err)
	}
	if n, err := s.GetUint64([]byte("none")); n != 0 || err != nil {
		t.Errorf("variable that was never set: %d, %v", n, err)
	}
	if _, err := s.GetUint64([]byte("vote")); err == nil {
		t.Error("text was read as a number")
	}
	if _, err := openLogStore(dir, false, nil); err == nil || !strings.Contains(err.Error(), "another coordinator") {
		t.Errorf("a second process opened the store: %v", err)
	}
}

func TestDamagedLogEntry(t *testing.T) {
	good := encodeLog(&raft.Log{Index: 1, Data: []byte("data"), Extensions: []byte("ext")})
	huge := bytes.Clone(good)
	huge[18] = 0xff
	for name, bad := range map[string][]byte{"empty": nil, "short": good[:20], "version": append([]byte{9}, good[1:]...), "length": huge} {
		if err := decodeLog(1, bad, new(raft.Log)); err == nil {
			t.Errorf("%s: no error", name)
		}
	}
}

// Raft waits until it can write instead of panicking.
func TestStoreThatCannotWrite(t *testing.T) {
	s, err := openLogStore(t.TempDir(), true, nil)
	if err != nil {
		t.Fatal(err)
	}
	defer s.lock.Close()
	if err := s.db.Close(); err != nil {
		t.Fatal(err)
	}
	if err := s.SetUint64([]byte("term"), 1); err == nil || s.failure() == nil {
		t.Errorf("got %v, remembered %v", err, s.failure())
	}
	s.retryWrites.Store(true)
	set := make(chan error, 1)
	go func() { set <- s.SetUint64([]byte("term"), 1) }()
	select {
	case err := <-set:
		t.Errorf("did not wait: %v", err)
	case <-time.After(3 * writeBackoff):
	}
	s.stop()
	if err := <-set; err != nil {
		t.Error(err)
	}
	if err := s.Set([]byte("vote"), nil); !errors.Is(err, ErrStopping) {
		t.Errorf("after stop: %v", err)
	}
}

func TestDamagedStoreIsRefused(t *testing.T) {
	dir := t.TempDir()
	s, err := openLogStore(dir, true, nil)
	if err != nil {
		t.Fatal(err)
	}
	for i := range uint64(500) {
		if err := s.StoreLog(&raft.Log{Index: i + 1, Data: make([]byte, 500)}); err != nil {
			t.Fatal(err)
		}
	}
	if err := s.close(); err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(dir, "raft.db")
	good, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	holed := bytes.Clone(good)
	clear(holed[8192 : len(holed)/2])
	for name, bad := range map[string][]byte{"cut off": good[:len(good)/4], "overwritten": holed, "foreign": []byte("hello")} {
		t.Run(name, func(t *testing.T) {
			if err := os.WriteFile(path, bad, 0o600); err != nil {
				t.Fatal(err)
			}
			s, err := openLogStore(dir, true, nil)
			if err == nil {
				s.close()
				t.Fatal("opened")
			}
			if !strings.Contains(err.Error(), "damaged") && !strings.Contains(err.Error(), "invalid database") {
				t.Error(err)
			}
		})
	}
}

// A disk that is full at the first start leaves nothing that stops the second one.
func TestFirstStartThatFails(t *testing.T) {
	dir := t.TempDir()
	full := errors.New("no space left on device")
	_, err := openLogStore(dir, true, func(s *logStore) error {
		return errors.Join(s.SetUint64([]byte("CurrentTerm"), 1), full) // as Raft begins
	})
	if !errors.Is(err, full) {
		t.Fatalf("got %v", err)
	}
	tmp := filepath.Join(dir, "raft.db.new")
	if err := os.WriteFile(tmp, []byte("half a page"), 0o600); err != nil { // the process was killed
		t.Fatal(err)
	}
	s, err := openLogStore(dir, true, func(s *logStore) error { return s.StoreLog(&raft.Log{Index: 1}) })
	if err != nil {
		t.Fatal(err)
	}
	term, err1 := s.GetUint64([]byte("CurrentTerm"))
	last, err2 := s.LastIndex()
	if err := errors.Join(err1, err2, s.close()); err != nil || term != 0 || last != 1 {
		t.Errorf("term %d, last entry %d, %v", term, last, err)
	}
	if _, err := os.Stat(tmp); !os.IsNotExist(err) {
		t.Errorf("the temporary file is left: %v", err)
	}
}
