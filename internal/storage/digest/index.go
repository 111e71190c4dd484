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

// An index is a hash table in one file, without locks and without syncs. A record has
//
//	id     8 bytes   a hash of its subject: a file, or a SHA-256
//	sum   44 bytes
//	check 12 bytes   a hash of the subject, its version (the stamp of a file), and the sum
//
// So an outdated, torn or damaged record is a miss. The table has levels, each four times as large as the one before.
// A subject has one bucket in each, and takes the first free record. So the file grows with its content, up to 171 MiB
// for 2.8 million records. Then new records replace others at random.
const (
	indexName = "digests-1.index"

	idBytes, sumBytes, recordBytes = 8, sha256.Size + 8 + 4, 64
	bucketRecords                  = 8
	firstBuckets, levels           = 64, 7
)

// minNoted is the size in bytes below which hashing a cached file costs less than looking up its CRC.
const minNoted = 16 << 10

// Index is the directory of an index. With "" there is none. Any failure to read or write it only causes a miss.
type Index string

// Note remembers the CRC of bytes that this machine has hashed.
func (x Index) Note(sum Sum) {
	if sum.Size >= minNoted {
		x.put(sum.SHA256, "", sum)
	}
}

// Check returns the cheapest Hasher that tells whether a cached file still has its SHA-256. It is not for
// bytes that others send: they could forge a CRC.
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
	defer f.Close() // opened for reading only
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
	_ = os.MkdirAll(string(x), 0o700) // OpenFile fails too
	f, err := os.OpenFile(x.path(), os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return
	}
	defer f.Close()

	offset, _ := find(f, subject)
	_, _ = f.WriteAt(encode(subject, version, sum), offset)
}

// forget outdates the record of a stamp, if there is one.
func (x Index) forget(s stamp) {
	if sum, ok := x.get(s.files, s.version); ok {
		x.put(s.files, "forgotten", sum)
	}
}

// find returns the record of a subject and its offset, or else the one that it may take.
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
	record, _ = hex.AppendDecode(record, []byte(sum.SHA256)) // a malformed one makes a record that is never found
	record = binary.LittleEndian.AppendUint64(record, uint64(sum.Size))
	record = binary.LittleEndian.AppendUint32(record, sum.CRC)

	check := sha256.Sum256(append([]byte(subject+"\x00"+version+"\x00"), record...))
	return append(record, check[:recordBytes-idBytes-sumBytes]...)
}
