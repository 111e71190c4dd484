package raftnode

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/hashicorp/raft"

	"github.com/lockstep-ml/lockstep/internal/base/machine"
	"github.com/lockstep-ml/lockstep/internal/storage/filelock"
)

// logStore keeps the Raft log and Raft's own variables in one file. Each write is
// synced to disk before it returns. It implements raft.LogStore and raft.StableStore.
//
//	bucket "log"   index (8 bytes, big-endian) -> entry, see encodeLog
//	bucket "vars"  name -> value
type logStore struct {
	dir  string
	db   database
	lock io.Closer // lock keeps other coordinators out of dir.
	// lease is set on a file system without file locks, where a lease protects dir instead. It is then the same object
	// as lock.
	lease       *filelock.Lease
	quit        chan struct{}         // closed when Raft is about to stop
	failed      atomic.Pointer[error] // the last write's error; nil if it succeeded
	retryWrites atomic.Bool           // retryWrites makes SetUint64 retry failed writes. It is set once Raft has started.
	latency     writeLatency
	disk        machine.DiskWatch
	faults      machine.Faults
	// compactable returns the index of the last entry that log compaction may remove. If it is nil, any entry may be
	// removed.
	compactable func() uint64
}

// writeBackoff is the pause before a failed write is retried.
const writeBackoff = 100 * time.Millisecond

const logVersion = 1

func logBucket() []byte { return []byte("log") }
func varBucket() []byte { return []byte("vars") }

// ErrStopping is returned by writes after the node has begun to stop.
var ErrStopping = errors.New("the coordinator is stopping")

// update performs a disk write, and records its latency and whether it failed.
func (s *logStore) update(write func() error) (err error) {
	select {
	case <-s.quit:
		return ErrStopping
	default:
	}
	defer s.disk.Begin(s.dir)()
	began := time.Now()
	if s.faults.LogFull != nil && s.faults.LogFull() {
		err = syscall.ENOSPC
	} else if s.lease != nil {
		// Renew the lease before every write. If another process has taken the directory over, the write must fail.
		err = s.lease.Refresh()
	}
	if err == nil {
		err = write()
	}
	s.faults.Write()
	// Do not record the latency of a write that hung, because it does not predict the latency of later writes.
	if s.disk.Err() == nil {
		s.latency.add(time.Since(began))
	}
	if err != nil {
		s.failed.Store(&err)
	} else {
		s.failed.Store(nil)
	}
	return err
}

// failure returns the error of the last write, or nil if it succeeded.
func (s *logStore) failure() error {
	if err := s.failed.Load(); err != nil {
		return *err
	}
	return nil
}

// stop makes all further writes return immediately, so that Raft can shut down.
func (s *logStore) stop() { close(s.quit) }

func (s *logStore) close() error { return errors.Join(s.db.Close(), s.lock.Close()) }

// FirstIndex returns the index of the oldest entry, 0 if there is none.
func (s *logStore) FirstIndex() (uint64, error) {
	first, _, err := s.db.bounds()
	return first, err
}

// LastIndex returns the index of the newest entry, 0 if there is none.
func (s *logStore) LastIndex() (uint64, error) {
	_, last, err := s.db.bounds()
	return last, err
}

// GetLog reads one entry, or returns raft.ErrLogNotFound.
func (s *logStore) GetLog(index uint64, out *raft.Log) error {
	return s.db.read(logBucket(), key(index), func(value []byte) error {
		if value == nil {
			return raft.ErrLogNotFound
		}
		return decodeLog(index, value, out)
	})
}

// checkCommands returns an error if the log contains a command that this program cannot decode. It runs at startup,
// because when Raft applies such a command, the state machine can only panic.
func (s *logStore) checkCommands(check func([]byte) error) error {
	return s.db.scan(func(index uint64, entry []byte) error {
		var l raft.Log
		err := decodeLog(index, entry, &l)
		if err == nil && l.Type == raft.LogCommand {
			err = check(l.Data)
		}
		if err != nil {
			return fmt.Errorf("log entry %d was written by a newer version of this program or is damaged: start that version, or restore the directory from a backup: %w",
				index, err)
		}
		return nil
	})
}

// StoreLog writes one entry.
func (s *logStore) StoreLog(l *raft.Log) error { return s.StoreLogs([]*raft.Log{l}) }

// StoreLogs writes all entries or none.
func (s *logStore) StoreLogs(logs []*raft.Log) error {
	pairs := make([]pair, len(logs))
	for i, l := range logs {
		pairs[i] = pair{key(l.Index), encodeLog(l)}
	}
	return s.update(func() error { return s.db.put(logBucket(), pairs...) })
}

// checkContiguous returns an error if the Raft log has a gap anywhere after the given index.
func (s *logStore) checkContiguous(base uint64) error {
	return s.db.scan(func(index uint64, _ []byte) error {
		if index > base+1 {
			return fmt.Errorf("entry %d of the Raft log is missing", base+1)
		}
		base = max(base, index)
		return nil
	})
}

// DeleteRange removes the entries from low to high, inclusive. Raft removes the newest entries if they conflict with
// the leader's log, and the oldest entries to save space. In the second case, DeleteRange keeps the entries that are
// needed to recover from the older snapshot.
func (s *logStore) DeleteRange(low, high uint64) error {
	return s.update(func() error {
		first, last, err := s.db.bounds()
		low, high := max(low, first), min(high, last)
		if s.compactable != nil && high < last {
			high = min(high, s.compactable())
		}
		if err != nil || low > high {
			return err
		}
		return s.db.deleteRange(low, high)
	})
}

// Set writes a variable.
func (s *logStore) Set(name, value []byte) error {
	return s.update(func() error { return s.db.put(varBucket(), pair{name, value}) })
}

// Get reads a variable. The value is empty if the variable was never set.
func (s *logStore) Get(name []byte) (value []byte, err error) {
	err = s.db.read(varBucket(), name, func(stored []byte) error {
		value = append(value, stored...)
		return nil
	})
	return value, err
}

// SetUint64 writes a numeric variable. Raft panics if it cannot write its term, so once s.retryWrites is set, SetUint64
// retries until the disk accepts the write.
//
// After stop has been called, it returns nil without writing. That is safe, because no vote or log entry can be written
// then either.
func (s *logStore) SetUint64(name []byte, value uint64) error {
	if !s.retryWrites.Load() {
		if old, err := s.GetUint64(name); err == nil && old == value {
			// At startup, Raft writes back the term that it has just read. Skip that write, so that the node can start
			// on a full disk.
			return nil
		}
	}
	for {
		err := s.Set(name, key(value))
		if err == nil || !s.retryWrites.Load() {
			return err
		}
		select {
		case <-time.After(writeBackoff):
		case <-s.quit:
			return nil
		}
	}
}

// GetUint64 reads a numeric variable. It returns 0 if the variable was never set.
func (s *logStore) GetUint64(name []byte) (uint64, error) {
	value, err := s.Get(name)
	if err != nil || len(value) == 0 {
		return 0, err
	}
	if len(value) != 8 {
		return 0, fmt.Errorf("the data directory is damaged: the Raft variable %q is %d bytes, not 8", name, len(value))
	}
	return binary.BigEndian.Uint64(value), nil
}

func key(n uint64) []byte { return binary.BigEndian.AppendUint64(nil, n) }

// encodeLog serializes a log entry in format version 1. The fields are: version (1 byte), type (1), term (8), time of
// appending in Unix nanoseconds (8), length of the extensions (4), extensions, and data.
func encodeLog(l *raft.Log) []byte {
	b := make([]byte, 0, 22+len(l.Extensions)+len(l.Data))
	b = append(b, logVersion, byte(l.Type))
	b = binary.BigEndian.AppendUint64(b, l.Term)
	var at int64
	if !l.AppendedAt.IsZero() {
		at = l.AppendedAt.UnixNano()
	}
	b = binary.BigEndian.AppendUint64(b, uint64(at))
	b = binary.BigEndian.AppendUint32(b, uint32(len(l.Extensions)))
	return append(append(b, l.Extensions...), l.Data...)
}

func decodeLog(index uint64, b []byte, out *raft.Log) error {
	if len(b) < 22 || b[0] != logVersion {
		return fmt.Errorf("entry %d of the Raft log is damaged or has another format version", index)
	}
	n := binary.BigEndian.Uint32(b[18:])
	if n > math.MaxInt32 || int(n) > len(b)-22 {
		return fmt.Errorf("entry %d of the Raft log is damaged", index)
	}
	*out = raft.Log{Index: index, Type: raft.LogType(b[1]), Term: binary.BigEndian.Uint64(b[2:])}
	if at := int64(binary.BigEndian.Uint64(b[10:])); at != 0 {
		out.AppendedAt = time.Unix(0, at)
	}
	rest := b[22:]
	out.Extensions = append([]byte(nil), rest[:n]...)
	out.Data = append([]byte(nil), rest[n:]...)
	return nil
}
