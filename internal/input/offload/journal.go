package offload

import (
	"encoding/binary"
	"hash/crc32"
	"hash/maphash"
	"sync"
	"time"

	"github.com/lockstep-ml/lockstep/internal/storage/cachebudget"
	"github.com/lockstep-ml/lockstep/internal/storage/datacache"
)

const (
	// journalTime is how long a journal outlasts its last use.
	journalTime = 15 * time.Minute
	// maxJournal bounds the tasks of a journal. That is about 400 GB of photos, and 100 MB of memory.
	maxJournal = 1 << 20
)

// Tag is a checksum of the input of a task. It only tells the leader which worker probably has the result.
type Tag uint32

// TagOf returns the tag of an input.
func TagOf(input []byte) Tag { return Tag(crc32.ChecksumIEEE(input)) }

// ParseTags decodes the result with the ID 0, which Host.Serve gives first if it has kept results.
func ParseTags(data []byte) map[Tag]bool {
	tags := map[Tag]bool{}
	for ; len(data) >= 4; data = data[4:] {
		tags[Tag(binary.LittleEndian.Uint32(data))] = true
	}
	return tags
}

// Journal keeps the results of a worker's tasks, so that an interrupted preparation does not compute them again. It is
// one scratch file, which ends with the process, and takes at most half of a budget. Any failure is only a cache miss.
type Journal struct {
	dir    datacache.Dir
	budget *cachebudget.Budget
	seeds  [2]maphash.Seed

	mu          sync.Mutex      // guards what follows
	file        *datacache.Temp // nil while it is empty
	entries     map[taskKey]entry
	size, limit int64
	used        time.Time
	expiry      *time.Timer
}

// taskKey identifies a task by hashes whose seeds never leave the process.
type taskKey struct {
	setup, input [2]uint64
	tag          Tag
}

// entry is the place of a result.
type entry struct {
	offset    int64
	size, crc uint32
}

// NewJournal returns an empty journal. The files of the budget must include those of Cached.
func NewJournal(dir datacache.Dir, budget *cachebudget.Budget) *Journal {
	return &Journal{dir: dir, budget: budget, seeds: [2]maphash.Seed{maphash.MakeSeed(), maphash.MakeSeed()}}
}

func (j *Journal) hash(data []byte) [2]uint64 {
	return [2]uint64{maphash.Bytes(j.seeds[0], data), maphash.Bytes(j.seeds[1], data)}
}

// begin starts a series of tasks, and returns the tags of the results so far.
func (j *Journal) begin() (tags []byte) {
	_, limit := j.budget.Usage()

	j.mu.Lock()
	defer j.mu.Unlock()
	j.limit = limit / 2
	for key := range j.entries {
		tags = binary.LittleEndian.AppendUint32(tags, uint32(key.tag))
	}
	return tags
}

// get returns a result, or nil.
func (j *Journal) get(key taskKey) []byte {
	j.mu.Lock()
	defer j.mu.Unlock()
	e, ok := j.entries[key]
	if !ok {
		return nil
	}

	j.touchLocked()
	result := make([]byte, e.size)
	if _, err := j.file.ReadAt(result, e.offset); err != nil || crc32.ChecksumIEEE(result) != e.crc {
		return nil
	}
	return result
}

// put adds a result. A full journal keeps its oldest results, which a repeated preparation needs first.
func (j *Journal) put(key taskKey, result []byte) {
	if j.append(key, result) {
		j.budget.MakeRoom(int64(len(result)))
	}
}

func (j *Journal) append(key taskKey, result []byte) bool {
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.file == nil {
		file, err := j.dir.Scratch()
		if err != nil {
			return false
		}
		j.file, j.entries = file, map[taskKey]entry{}
		j.expiry = time.AfterFunc(journalTime, j.Clear)
	}
	j.touchLocked()
	if j.size+int64(len(result)) > j.limit || len(j.entries) >= maxJournal {
		return false
	}

	n, err := j.file.Write(result)
	if err == nil {
		j.entries[key] = entry{j.size, uint32(n), crc32.ChecksumIEEE(result)}
	}
	j.size += int64(n)
	return err == nil
}

func (j *Journal) touchLocked() {
	j.used = time.Now()
	j.expiry.Reset(journalTime)
}

// Cached lists the journal for its budget.
func (j *Journal) Cached() []cachebudget.File {
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.file == nil {
		return nil
	}
	return []cachebudget.File{{Size: j.size, Used: j.used, Evict: func() bool {
		j.Clear()
		return true
	}}}
}

// forget drops all results, and takes no more until begin.
func (j *Journal) forget() {
	j.mu.Lock()
	j.limit = 0
	j.mu.Unlock()
	j.Clear()
}

// Clear drops all results.
func (j *Journal) Clear() {
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.file == nil {
		return
	}

	j.expiry.Stop()
	j.file.Discard()
	j.file, j.entries = nil, nil
	j.size = 0
}
