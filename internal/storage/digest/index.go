package digest

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"math/rand/v2"
	"os"
	"path/filepath"
)

// The index is a hash table in a single file, which is used without locks or syncs. Each record is about a subject,
// which is either a file or a SHA-256, and has three fields:
//
//	id     8 bytes   a hash of the subject
//	sum   44 bytes   the SHA-256, size and CRC-32C
//	check 12 bytes   a hash of the subject, its version (a file's size and times), and the sum
//
// The check field turns an outdated, torn or damaged record into a cache miss.
//
// The table has several levels, each four times as large as the previous one. A subject maps to one bucket in each
// level, and takes the first free record in those buckets. The file therefore grows with its content, up to 171 MiB for
// 2.8 million records. After that, new records replace old ones at random.
const (
	indexName = "digests-1.index"

	idBytes, sumBytes, recordBytes = 8, sha256.Size + 8 + 4, 64
	bucketRecords                  = 8
	firstBuckets, levels           = 64, 7
)

// minNoted is the smallest file size, in bytes, for which the index stores a CRC. Hashing a smaller file is cheaper
// than a lookup.
const minNoted = 16 << 10

// Index is the path of the directory that holds the persistent digest cache. The empty string disables the cache. Any
// failure to read or write it only causes a cache miss.
type Index string

// Note records the CRC that belongs to a SHA-256, so that [Index.Check] can later verify the same bytes quickly. The
// sum must have been computed on this machine.
func (x Index) Note(sum Sum) {
	if sum.Size >= minNoted {
		x.put(sum.SHA256, "", sum)
	}
}

// Check returns the cheapest Hasher that can verify a cached file against its SHA-256. If the index has the file's CRC,
// the Hasher checks only that. Do not use Check for data received from others, who could forge a CRC.
func (x Index) Check(sha256 string, size int64) *Hasher {
	if size >= minNoted {
		if sum, ok := x.get(sha256, ""); ok {
			return Expect(sum)
		}
	}

	h := New()
	h.done = x.Note
	return h
}

func (x Index) path() string { return filepath.Join(string(x), indexName) }

func (x Index) get(subject, version string) (Sum, bool) {
	if x == "" {
		return Sum{}, false
	}
	f, err := os.Open(x.path())
	if err != nil {
		return Sum{}, false
	}
	defer f.Close() // Ignore the error: the file was only read.
	return getFrom(f, subject, version)
}

func getFrom(f *os.File, subject, version string) (Sum, bool) {
	_, record := find(f, subject)
	fields := record[idBytes:]
	sum := Sum{
		SHA256: hex.EncodeToString(fields[:sha256.Size]),
		Size:   int64(binary.LittleEndian.Uint64(fields[sha256.Size:])),
		CRC:    binary.LittleEndian.Uint32(fields[sha256.Size+8:]),
	}
	return sum, bytes.Equal(record, encode(subject, version, sum))
}

func (x Index) put(subject, version string, sum Sum) {
	if x == "" {
		return
	}
	_ = os.MkdirAll(string(x), 0o700) // Ignore the error: if this fails, OpenFile fails too.
	f, err := os.OpenFile(x.path(), os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return
	}
	defer f.Close()

	offset, _ := find(f, subject)
	_, _ = f.WriteAt(encode(subject, version, sum), offset)
}

// forget removes the cached digest, if there is one, of the file version that the given metadata identify.
func (x Index) forget(s stamp) {
	if sum, ok := x.get(s.files, s.version); ok {
		x.put(s.files, "forgotten", sum)
	}
}

// find returns the index record for a lookup key (the subject), which identifies either a file or a SHA-256. It also
// returns the record's offset in the index file. If the key has no record, find returns the record that a new one
// should overwrite.
func find(f *os.File, subject string) (offset int64, record []byte) {
	id := idOf(subject)
	bucket := make([]byte, bucketRecords*recordBytes)
	first, buckets := uint64(0), uint64(firstBuckets)
	for range levels {
		offset = int64(first+id%buckets) * int64(len(bucket))
		n, _ := f.ReadAt(bucket, offset)
		clear(bucket[n:])

		for at := 0; at < len(bucket); at += recordBytes {
			if other := binary.LittleEndian.Uint64(bucket[at:]); other == id || other == 0 {
				return offset + int64(at), bucket[at:][:recordBytes]
			}
		}
		first, buckets = first+buckets, 4*buckets
	}

	at := rand.IntN(bucketRecords) * recordBytes
	return offset + int64(at), bucket[at:][:recordBytes]
}

func idOf(subject string) uint64 {
	sum := sha256.Sum256([]byte(subject))
	return binary.LittleEndian.Uint64(sum[:])
}

func encode(subject, version string, sum Sum) []byte {
	record := binary.LittleEndian.AppendUint64(make([]byte, 0, recordBytes), idOf(subject))
	// Ignore the error: a malformed hash only produces a record that never matches.
	record, _ = hex.AppendDecode(record, []byte(sum.SHA256))
	record = binary.LittleEndian.AppendUint64(record, uint64(sum.Size))
	record = binary.LittleEndian.AppendUint32(record, sum.CRC)

	check := sha256.Sum256(append([]byte(subject+"\x00"+version+"\x00"), record...))
	return append(record, check[:recordBytes-idBytes-sumBytes]...)
}
