package datacache

import "github.com/lockstep-ml/lockstep/internal/storage/digest"

// Offer is a file of another process of this machine. That may delete it at any time, and a disk may damage it, so
// compare what you read with digest.Expect.
type Offer struct {
	Path string // absolute
	digest.Sum
}

// Offer tells the processes that share the cache where they can copy a file, instead of asking for it through a socket.
func (d Dir) Offer(o Offer) {
	digest.Index(d).Note(o.Sum)
	_ = d.Put(Key("offer", o.SHA256), o) // otherwise they ask
}

// Offered returns the offer for a hex SHA-256, if there is one.
func (d Dir) Offered(sha256 string) (o Offer, ok bool) {
	ok = d.Get(Key("offer", sha256), &o)
	return o, ok
}
