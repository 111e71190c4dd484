package datacache

import "github.com/lockstep-ml/lockstep/internal/storage/digest"

// Offer advertises a local file that other processes on this machine may copy. The owner may delete the file at any
// time, and the disk may damage it, so verify the copy with digest.Expect.
type Offer struct {
	Path string // Path is the absolute path of the offered file.
	digest.Sum
}

// Offer records where a file is, so that other processes that share the cache can copy it from disk instead of
// receiving it over a socket.
func (d Dir) Offer(o Offer) {
	digest.Index(d).Note(o.Sum)
	// Ignore the error: without the offer, other processes fall back to a network transfer.
	_ = d.Put(Key("offer", o.SHA256), o)
}

// Offered looks up whether a process on this machine has advertised a local file with the given hex SHA-256 (see
// [Dir.Offer]).
func (d Dir) Offered(sha256 string) (o Offer, ok bool) {
	ok = d.Get(Key("offer", sha256), &o)
	return o, ok
}
