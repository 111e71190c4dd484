package dataset

import (
	"bufio"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/lockstep-ml/lockstep/internal/storage/atomicfile"
	"github.com/lockstep-ml/lockstep/internal/storage/pathscope"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// memoryLimit is the number of bytes that the planes of a table may hold in memory before
// they go to files.
const memoryLimit = 64 << 20

// env holds the folders in which a format finds files and keeps tables.
type env struct {
	root   string // of the paths in the job
	scope  *pathscope.Scope
	copied string // the file that stands for all, a copy of some input; or ""
	cache  string // directory of kept tables; "": tables are not kept
	key    string // begins the names of kept tables
	limit  int64  // bytes of memory that tables may still take
}

// table is all records of a split, readable at random.
type table struct {
	records int64
	planes  []tablePlane // in the manifest's order
	names   []string     // of the files of new records that have one each, or nil
	first   int64        // the number of the first record in its file
	// watch is called with records of a plane when checksums are made, or is nil.
	watch    func(plane int, records []byte)
	naive    map[string]float64 // as shard.Manifest.Naive
	warnings []Warning          // of the records, bounded by a WarningLog
}

// tablePlane is one plane of all records: record i at stride*i, in memory or in a
// file.
type tablePlane struct {
	name   string // the file to blame
	stride int64
	mem    []byte
	f      *os.File
	base   int64
	remove string // the file to remove when the table is closed, or ""
	kept   string // the file that later runs use again, or ""

	// A column of variable length is an index into values, which holds the bytes of all records.
	values  *tablePlane
	size    int64 // bytes of values
	longest int   // bytes of the longest record, if the table was filled
}

// record returns the bytes of record i, as view does.
func (p *tablePlane) record(scratch []byte, i int64) ([]byte, error) {
	b, err := p.view(scratch, i, 1)
	if err != nil || p.values == nil {
		return b, err
	}
	begin, end := p.span(b)
	if end-begin > int64(len(scratch)) && p.values.f != nil {
		return nil, &Error{File: p.name, Record: i, HasRecord: true, Msg: "is longer than the manifest allows; restore the file or submit the job again"}
	}
	return p.values.view(scratch, begin, end-begin)
}

// span returns the range of values that entries of an index cover. It is within bounds even if
// the index is damaged, which the checksum reveals.
func (p *tablePlane) span(entries []byte) (begin, end int64) {
	last := min(binary.LittleEndian.Uint64(entries[len(entries)-8:]), uint64(p.size))
	return int64(min(binary.LittleEndian.Uint64(entries), last)), int64(last)
}

// files returns the columns, and the values of those of variable length.
func (t *table) files() []tablePlane {
	all := slices.Clone(t.planes)
	for _, p := range t.planes {
		if p.values != nil {
			all = append(all, *p.values)
		}
	}
	return all
}

// view returns the bytes of n records from first. It reads into scratch, which
// must have room, unless they are in memory.
func (p *tablePlane) view(scratch []byte, first, n int64) ([]byte, error) {
	if p.f == nil {
		return p.mem[first*p.stride : (first+n)*p.stride], nil
	}
	b := scratch[:n*p.stride]
	if _, err := p.f.ReadAt(b, p.base+first*p.stride); err != nil {
		if err == io.EOF {
			err = errors.New("the file became shorter")
		}
		return nil, &Error{File: p.name, Record: first, HasRecord: true, Err: err,
			Msg: fmt.Sprintf("cannot be read: %v; restore the file or submit the job again", err)}
	}
	return b, nil
}

// Close closes the table's files, and removes those that are not kept.
func (t *table) Close() error {
	var errs []error
	for _, p := range t.files() {
		if p.f != nil {
			errs = append(errs, p.f.Close())
		}
		if p.remove != "" {
			errs = append(errs, os.Remove(p.remove))
		}
	}
	return errors.Join(errs...)
}

// forget removes what later runs would use again, and reports whether anything was.
func (t *table) forget() bool {
	kept := false
	for _, p := range t.files() {
		kept = kept || p.kept != "" && os.Remove(p.kept) == nil
	}
	return kept
}

// sink takes a plane record by record and makes it readable at random.
type sink struct {
	env    *env
	name   string // the file to blame
	number int    // of the plane
	stride int64
	expect int64 // bytes to come, as far as is known
	buf    []byte
	f      *os.File
	w      *bufio.Writer
	n      int64

	values  *sink // of a column of variable length
	longest int
}

func (e *env) newSink(name string, number int, p shard.Plane) *sink {
	s := &sink{env: e, name: name, number: number, stride: int64(p.Bytes())}
	if p.Variable {
		s.stride, s.values = shard.IndexBytes, &sink{env: e, name: name, number: valuesOf(number), stride: 1}
	}
	return s
}

// valuesOf returns the number of the file with the values of a variable column.
func valuesOf(column int) int { return -1 - column }

// put takes the next record.
func (s *sink) put(b []byte) error {
	if s.values != nil {
		var entry [shard.IndexBytes]byte
		binary.LittleEndian.PutUint64(entry[:], uint64(s.values.n))
		binary.LittleEndian.PutUint64(entry[8:], uint64(s.values.n)+uint64(len(b)))
		if _, err := s.values.Write(b); err != nil {
			return err
		}
		s.longest, b = max(s.longest, len(b)), entry[:]
	}
	if int64(len(b)) != s.stride {
		return fmt.Errorf("data set: plane %d of %s has %d bytes a record, the manifest says %d", s.number, s.name, len(b), s.stride)
	}
	_, err := s.Write(b)
	return err
}

// Write takes the next bytes of the plane.
func (s *sink) Write(b []byte) (int, error) {
	s.n += int64(len(b))
	if s.f == nil && int64(len(b)) <= s.env.limit {
		s.env.limit -= int64(len(b))
		if s.buf == nil && s.expect <= s.env.limit {
			s.buf = make([]byte, 0, s.expect)
		}
		s.buf = append(s.buf, b...)
		return len(b), nil
	}
	if s.f == nil {
		if err := s.spill(); err != nil {
			return 0, s.failed(err)
		}
	}
	if _, err := s.w.Write(b); err != nil {
		return 0, s.failed(err)
	}
	return len(b), nil
}

// spill moves the plane to a file.
func (s *sink) spill() error {
	dir := s.env.directory()
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	f, err := os.CreateTemp(dir, "lockstep-*.tmp")
	if err != nil {
		return err
	}
	s.f, s.w = f, bufio.NewWriterSize(f, 1<<18)
	s.env.limit += int64(len(s.buf))
	_, err = s.w.Write(s.buf)
	s.buf = nil
	return err
}

func (s *sink) failed(err error) error {
	return fmt.Errorf("%s: cannot write its table in %s: %w; free space there or choose another directory", s.name, s.env.directory(), err)
}

// finish returns the plane. The sink is used up.
func (s *sink) finish() (tablePlane, error) {
	p := tablePlane{name: s.name, stride: s.stride, mem: s.buf}
	if s.f == nil {
		return p, nil
	}
	err := errors.Join(s.w.Flush(), s.f.Close())
	from := s.f.Name()
	s.f = nil
	to := from
	if s.env.cache == "" {
		p.remove = from
	} else if err == nil {
		to = s.env.tableFile(s.number)
		p.kept = to
		if err = atomicfile.Rename(from, to); err != nil && s.env.kept(s.number, s.n) {
			err = os.Remove(from) // another process made the same table first
		}
	}
	if err == nil {
		p.f, err = os.Open(to)
	}
	if err != nil {
		_ = os.Remove(from) // may be gone; the error that counts is err
		return p, s.failed(err)
	}
	return p, nil
}

// drop throws an unfinished plane away.
func (s *sink) drop() {
	if s.values != nil {
		s.values.drop()
	}
	if s.f != nil {
		_ = s.f.Close() // nobody will read it
		_ = os.Remove(s.f.Name())
		s.f = nil
	}
}

// directory returns where tables that memory does not hold are written.
func (e *env) directory() string {
	if e.cache == "" {
		return os.TempDir()
	}
	return e.cache
}

// sweep removes what a process that was killed left half written. Nobody writes
// a table for a day.
func (e *env) sweep(now time.Time) {
	left, _ := filepath.Glob(filepath.Join(e.cache, "lockstep-*.tmp")) // the pattern is good
	for _, file := range left {
		if info, err := os.Stat(file); err == nil && now.Sub(info.ModTime()) > 24*time.Hour {
			_ = os.Remove(file) // it stays if it must; it is only space
		}
	}
}

// tableFile returns the path of the file with a plane.
func (e *env) tableFile(number int) string {
	return filepath.Join(e.cache, fmt.Sprintf("%s-%d.table", e.key, number))
}

// kept reports whether plane number is kept and has size bytes. What is in it is
// checked by the shards' checksums.
func (e *env) kept(number int, size int64) bool {
	info, err := os.Stat(e.tableFile(number))
	return e.cache != "" && err == nil && info.Size() == size
}

// reuse opens the table that an earlier run kept for m, or returns nil.
func (e *env) reuse(m *shard.Manifest) *table {
	complete := true
	open := func(number int, stride, n int64) tablePlane {
		p := tablePlane{name: e.tableFile(number), stride: stride, kept: e.tableFile(number)}
		if complete = complete && e.kept(number, stride*n); complete {
			var err error
			p.f, err = os.Open(p.kept)
			complete = err == nil
		}
		return p
	}
	t := &table{records: m.Records}
	for i, p := range m.Planes {
		if !p.Variable {
			t.planes = append(t.planes, open(i, int64(p.Bytes()), m.Records))
			continue
		}
		index := open(i, shard.IndexBytes, m.Records)
		index.size = p.Total * int64(p.Type.Size())
		values := open(valuesOf(i), 1, index.size)
		index.values = &values
		t.planes = append(t.planes, index)
	}
	if !complete {
		_ = t.Close() // opened for reading only
		return nil
	}
	return t
}

// fill makes a table of the records that produce puts: one slice a plane of m.
func (e *env) fill(name string, m *shard.Manifest, produce func(put func(planes ...[]byte) error) error) (*table, error) {
	sinks := make([]*sink, len(m.Planes))
	for i, p := range m.Planes {
		sinks[i] = e.newSink(name, i, p)
		defer sinks[i].drop()
	}
	t := &table{}
	err := produce(func(planes ...[]byte) error {
		t.records++
		if len(planes) != len(sinks) {
			return fmt.Errorf("data set: %s makes %d planes, the manifest has %d", name, len(planes), len(sinks))
		}
		for i, b := range planes {
			if err := sinks[i].put(b); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	for _, s := range sinks {
		p, err := s.finish()
		if err != nil {
			return nil, errors.Join(err, t.Close())
		}
		t.planes = append(t.planes, p)
		if s.values != nil {
			values, err := s.values.finish()
			if err != nil {
				return nil, errors.Join(err, t.Close())
			}
			last := &t.planes[len(t.planes)-1]
			last.values, last.size, last.longest = &values, s.values.n, s.longest
		}
	}
	return t, nil
}

// checksumRun is the number of bytes of a shard that are read at a time.
const checksumRun = 1 << 18

// checksum returns the hex SHA-256 of a shard's records, and the scratch space it used. It covers
// each column in turn; of one with variable length first the index, then the values.
func (t *table) checksum(s shard.Shard, scratch []byte) (string, []byte, error) {
	h := sha256.New()
	hash := func(p *tablePlane, first, end int64, seen func([]byte)) error {
		run := max(checksumRun/p.stride, 1)
		if need := run * p.stride; p.f != nil && int64(len(scratch)) < need {
			scratch = make([]byte, need)
		}
		for ; first < end; first += run {
			b, err := p.view(scratch, first, min(run, end-first))
			if err != nil {
				return err
			}
			h.Write(b)
			seen(b)
		}
		return nil
	}
	for i := range t.planes {
		p := &t.planes[i]
		begin, end := p.size, int64(0)
		err := hash(p, s.First, s.First+s.Records, func(b []byte) {
			if p.values != nil {
				from, to := p.span(b)
				begin, end = min(begin, from), max(end, to)
			} else if t.watch != nil {
				t.watch(i, b)
			}
		})
		if err == nil && p.values != nil {
			err = hash(p.values, begin, end, func([]byte) {})
		}
		if err != nil {
			return "", scratch, err
		}
	}
	return hex.EncodeToString(h.Sum(nil)), scratch, nil
}
